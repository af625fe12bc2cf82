import Foundation

/// Returns the URL of a file or folder, given its path from the root of the repository.
public func repositoryURL(_ path: String) -> URL {
  URL(filePath: #filePath + "/../../../../" + path).standardized
}
