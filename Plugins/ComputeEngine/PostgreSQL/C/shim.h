// libpq, PostgreSQL's own client library.
#ifndef BOREALIS_PQ_H
#define BOREALIS_PQ_H

// Debian installs the header in a subdirectory.
#if __has_include(<postgresql/libpq-fe.h>)
#include <postgresql/libpq-fe.h>
#else
#include <libpq-fe.h>
#endif

// Wraps a macro of libpq that Swift does not import.
static inline char borealis_pq_severity_field(void) { return PG_DIAG_SEVERITY_NONLOCALIZED; }

#endif
