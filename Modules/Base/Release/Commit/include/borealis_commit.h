#pragma once

/// The version number, followed by "+" and the commit if the build was given one.
extern const char borealis_release_text[];
