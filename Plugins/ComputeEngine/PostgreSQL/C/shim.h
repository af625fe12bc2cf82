// libpq, PostgreSQL's own client library.
#ifndef BOREALIS_PQ_H
#define BOREALIS_PQ_H

// Debian has a folder for it.
#if __has_include(<postgresql/libpq-fe.h>)
#include <postgresql/libpq-fe.h>
#else
#include <libpq-fe.h>
#endif

// A macro of <libpq-fe.h> that casts, which Swift does not import; and one whose header belongs to the server.
static inline char borealis_pq_severity_field(void) { return PG_DIAG_SEVERITY_NONLOCALIZED; }

#endif
