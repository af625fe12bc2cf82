/// Returns the remedy for the `errno` of a failed file operation, or nil if none is known.
package func systemAdvice(_ number: Int32) -> String? {
  switch number {
  case EACCES, EPERM: "grant read and write access to the user who runs this process"
  case EROFS: "remount the file system read-write"
  case ENOSPC, EDQUOT: "free up disk space"
  case ENOENT, ENOTDIR: "check that the directory exists"
  case EMFILE, ENFILE: "raise the open file limit (ulimit -n)"
  case EIO: "check the storage device"
  default: nil
  }
}
