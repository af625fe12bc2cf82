// MariaDB Connector/C, which also connects to MySQL. Only a build with the trait MySQL imports this.
#ifndef BOREALIS_MARIADB_H
#define BOREALIS_MARIADB_H

// Fedora, RHEL and Arch Linux install the header in the directory that MySQL's own client library uses elsewhere.
#if !__has_include(<mariadb/mysql.h>) && __has_include(<mysql/mariadb_version.h>)
#include <mysql/mysql.h>
#else
#include <mariadb/mysql.h>
#endif

// Swift cannot call functions with a variable number of arguments.
static inline unsigned int borealis_mariadb_status(MYSQL *connection) {
  unsigned int status = 0;
  mariadb_get_infov(connection, MARIADB_CONNECTION_SERVER_STATUS, &status);
  return status;
}

#endif
