// Nothing else may be imported here: programs of 52eb01a could import these two modules alone.
import BorealisCoordinator
import BorealisRuntime

/// The names that those modules were released with.
func formerNames(_ directory: String) throws {
  let stores: [any Coordinator] = [InMemoryCoordinator(), FileCoordinator(directory: directory)]
  for store in stores { try demand(try store.load() == nil, "a new coordinator knows no volume") }
  try demand(CoordinatorError(.unavailable, "away").isRetryable, "a coordinator that is away may be asked again")

  let fleet = try StorageFleet.inMemory()
  defer { fleet.stop() }
  let volume = try Volume.create(on: fleet)
  defer { volume.close() }
  let coordinator: any Coordinator = fleet.coordinator
  try demand(try coordinator.load()?.pageSize == volume.pageSize, "the fleet's coordinator knows its volume")
  let reader = try VolumeReaderInstance(of: volume)
  defer { reader.close() }
  try demand(reader.pageSize == volume.pageSize, "a reader has the pages of its volume")
}
