/// What to do about a file that the system refuses to open, make or write, by its `errno`; nil where it says nothing of
/// use.
package func systemAdvice(_ number: Int32) -> String? {
  switch number {
  case EACCES, EPERM: "let the user who runs this process read and write there"
  case EROFS: "mount the file system for writing"
  case ENOSPC, EDQUOT: "make room there"
  case ENOENT, ENOTDIR: "check that the directory exists"
  case EMFILE, ENFILE: "raise the limit of open files"
  case EIO: "check the device"
  default: nil
  }
}
