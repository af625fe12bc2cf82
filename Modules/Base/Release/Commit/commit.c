#include "borealis_commit.h"

// Package.swift defines BOREALIS_COMMIT_SUFFIX from the environment variable BOREALIS_COMMIT.
const char borealis_release_text[] = "0.3.0" BOREALIS_COMMIT_SUFFIX;
