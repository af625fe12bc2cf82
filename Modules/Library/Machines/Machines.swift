// `import BorealisMachines` is the only import that a program needs for a multi-host deployment.
@_exported public import Borealis
@_exported public import BorealisTCP
