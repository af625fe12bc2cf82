#pragma once

/// The release of this build, such as "0.5.0+1200.9f5c141". The text is a valid Debian version.
const char *_Nonnull borealis_release(void);
