// Builds a `borealis` command with a custom endpoint resolver, scaler, replication policy, storage backend and backup
// sink. Each is registered under the name `mine`, by which options select it:
//
//     swift run CustomCommand up /tmp/orders --replication mine --class mine --backup-to mine:///tmp/orders-backup \
//       --set balancing=mine --set backend=mine:/tmp/orders-nodes
//
// The same program can be a storage node, a host or a service, whose option `--plugin` selects them.
import Borealis
import BorealisCommandLine

PluginRegistry.register(LastInstance(), as: "mine")
PluginRegistry.register(ServerlessScaler(0.5...2), as: "mine")
PluginRegistry.register(TwoMirrors())
PluginRegistry.register(TwoOfThree())
PluginRegistry.register(backend: "mine") { node, path, _ in try CountingBackend(directory: "\(path)/\(node.node)") }
PluginRegistry.register(sink: "mine") { address in DirectoryBackupSink(at: String(address.dropFirst("mine://".count))) }
await BorealisCommand.main()
