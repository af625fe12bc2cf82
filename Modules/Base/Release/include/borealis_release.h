#pragma once

/// The release of this build, such as "0.3.0+412.9f5c141". The text is a valid Debian version.
const char *_Nonnull borealis_release(void);
