#ifndef BOREALIS_TOPOLOGY_H
#define BOREALIS_TOPOLOGY_H

// Returns the descriptor of the audit plugin that answers as Aurora does, or null unless the cluster is managed.
__attribute__((visibility("hidden"))) void *topology_audit(void);
// The system variables of that plugin.
__attribute__((visibility("hidden"))) extern void *topology_variables[];

#endif
