// The functions that startup.c calls in the postmaster, once the modules of shared_preload_libraries are loaded.
#pragma once

#pragma GCC visibility push(hidden)
void install_master_user(void), install_same_password(void);
// This is called again after each crash of a backend.
void install_reports(void);
// This is called in each new process of a managed cluster.
void note_audited_classes(void);
#pragma GCC visibility pop
