// This module keeps the former names of the metadata store types, so that existing programs still compile.
@_exported public import BorealisFileMetadataStore
@_exported public import BorealisMetadataStore

/// The former name of `MetadataStore`.
@available(*, deprecated, renamed: "MetadataStore")
public typealias Coordinator = MetadataStore

/// The former name of `MetadataStoreError`.
@available(*, deprecated, renamed: "MetadataStoreError")
public typealias CoordinatorError = MetadataStoreError

/// The former name of `InMemoryMetadataStore`.
@available(*, deprecated, renamed: "InMemoryMetadataStore")
public typealias InMemoryCoordinator = InMemoryMetadataStore

/// The former name of `FileMetadataStore`.
@available(*, deprecated, renamed: "FileMetadataStore")
public typealias FileCoordinator = FileMetadataStore
