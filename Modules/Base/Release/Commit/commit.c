#include "borealis_commit.h"

// This is the number of the next release. Raise it in the first commit after each release.
// Package.swift defines BOREALIS_COMMIT_SUFFIX from the environment variable BOREALIS_COMMIT.
const char borealis_release_text[] = "0.7.0" BOREALIS_COMMIT_SUFFIX;
