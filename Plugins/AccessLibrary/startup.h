// The functions that startup.c calls in the postmaster, once the modules of shared_preload_libraries are loaded.
#pragma once
#include <stdbool.h>
#include <stdint.h>

#pragma GCC visibility push(hidden)
void install_master_user(void), install_same_password(void);
// This is called again after each crash of a backend.
void install_reports(void);
// This is called in each new process of a managed cluster.
void note_audited_classes(void);

// postgresql_origins.c shares these two with the other code for the master user.
void install_origin_functions(void);
// Returns whether `user` has the privileges of rds_superuser without being a superuser.
bool is_master(uint32_t user);
#pragma GCC visibility pop
