// `import BorealisMachines` gives all that a program needs for a cluster on several machines.
@_exported public import Borealis
@_exported public import BorealisTCP
