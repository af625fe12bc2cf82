// What keeps one client of MySQL or MariaDB from harming the others, or the cluster.
#pragma once
#include <stdbool.h>

#pragma GCC visibility push(hidden)
// Registers a connection that the server has accepted. If too many have not logged in, it closes the oldest of those.
void note_accepted(int socket);
// Records that the calling thread handles the login on a socket.
void note_login_thread(int socket);
// Returns whether the login that the calling thread handles may complete, and counts it if so.
bool admit_login(bool is_cluster);

// The descriptors of the audit plugins, or null if the server needs none.
void *mysql_client_audit(void), *mariadb_client_audit(void);
#pragma GCC visibility pop
