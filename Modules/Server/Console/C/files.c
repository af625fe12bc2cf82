// The files are embedded from C, because SwiftPM's `embedInCode` generates array literals that are slow to compile.
#include "borealis_console.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char actions_js[] = {
#embed "../Web/actions.js"
};
static const unsigned char backups_js[] = {
#embed "../Web/backups.js"
};
static const unsigned char chart_js[] = {
#embed "../Web/chart.js"
};
static const unsigned char clusters_js[] = {
#embed "../Web/clusters.js"
};
static const unsigned char console_css[] = {
#embed "../Web/console.css"
};
static const unsigned char dom_js[] = {
#embed "../Web/dom.js"
};
static const unsigned char icon_svg[] = {
#embed "../Web/icon.svg"
};
static const unsigned char index_html[] = {
#embed "../Web/index.html"
};
static const unsigned char main_js[] = {
#embed "../Web/main.js"
};
static const unsigned char overview_js[] = {
#embed "../Web/overview.js"
};
static const unsigned char performance_js[] = {
#embed "../Web/performance.js"
};
static const unsigned char query_js[] = {
#embed "../Web/query.js"
};
static const unsigned char reports_js[] = {
#embed "../Web/reports.js"
};
static const unsigned char server_js[] = {
#embed "../Web/server.js"
};
static const unsigned char settings_js[] = {
#embed "../Web/settings.js"
};

static const borealis_console_file files[] = {
  {"actions.js", actions_js, sizeof actions_js},
  {"backups.js", backups_js, sizeof backups_js},
  {"chart.js", chart_js, sizeof chart_js},
  {"clusters.js", clusters_js, sizeof clusters_js},
  {"console.css", console_css, sizeof console_css},
  {"dom.js", dom_js, sizeof dom_js},
  {"icon.svg", icon_svg, sizeof icon_svg},
  {"", index_html, sizeof index_html},
  {"main.js", main_js, sizeof main_js},
  {"overview.js", overview_js, sizeof overview_js},
  {"performance.js", performance_js, sizeof performance_js},
  {"query.js", query_js, sizeof query_js},
  {"reports.js", reports_js, sizeof reports_js},
  {"server.js", server_js, sizeof server_js},
  {"settings.js", settings_js, sizeof settings_js},
};

const borealis_console_file *const borealis_console_files = files;
const long borealis_console_file_count = sizeof files / sizeof *files;
