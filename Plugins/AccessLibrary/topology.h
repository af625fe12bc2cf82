#ifndef BOREALIS_TOPOLOGY_H
#define BOREALIS_TOPOLOGY_H

// Returns the descriptor of the MySQL audit plugin that emulates Aurora's topology queries, or null unless the cluster
// is managed.
__attribute__((visibility("hidden"))) void *topology_audit(void);
// The system variables of that plugin.
__attribute__((visibility("hidden"))) extern void *topology_variables[];

#endif
