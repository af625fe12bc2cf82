// The values of each major version of PostgreSQL.
#include "layout.h"

static const struct layout layouts[] = {
  {
    .version = 13, .statement_offset = 120, .function_cache = 43, .error_level = 20, .privileges_offset = 188,
    .create_extension = 325, .create_role = 278, .alter_role = 279, .grant_role = 242,
    .create_subscription = 339, .alter_subscription = 340, .alter_owner = 302, .subscription_object = 36, .enable_subscription = 4,
  },
  {
    .version = 14, .statement_offset = 112, .function_cache = 43, .error_level = 21, .privileges_offset = 196,
    .create_extension = 332, .create_role = 285, .alter_role = 286, .grant_role = 249,
    .create_subscription = 346, .alter_subscription = 347, .alter_owner = 309, .subscription_object = 36, .enable_subscription = 6,
  },
  {
    .version = 15, .statement_offset = 112, .function_cache = 45, .error_level = 21, .privileges_offset = 196,
    .create_extension = 334, .update_extension = 335, .create_publication = 346, .create_subscription = 348, .alter_subscription = 349,
    .create_role = 286, .alter_role = 287, .set_for_role = 297, .drop_role = 288, .grant_role = 250,
    .set_for_database = 296, .rename = 265, .comment = 259, .set = 281, .grant = 249, .alter_owner = 311, .subscription_object = 38,
    .result_tag = 422, .idle_timer = 8, .placeholder_flag = 128, .check_offset = 136, .assign_offset = 152,
    .function_key_size = 416, .function_key_offset = 32, .function_xmin_offset = 12, .function_use_offset = 544,
    .functions = "PLpgSQL function hash",
  },
  {
    .version = 16, .statement_offset = 120, .function_cache = 45, .error_level = 21,
    .create_extension = 147, .update_extension = 148, .create_publication = 242, .create_subscription = 244, .alter_subscription = 245,
    .create_role = 166, .alter_role = 167, .set_for_role = 168, .drop_role = 169, .grant_role = 136,
    .set_for_database = 216, .rename = 196, .comment = 180, .set = 139, .grant = 133,
    .result_tag = 362, .idle_timer = 8, .placeholder_flag = 512, .check_offset = 168, .assign_offset = 184,
    .function_key_size = 416, .function_key_offset = 32, .function_xmin_offset = 12, .function_use_offset = 544,
    .functions = "PLpgSQL function hash",
  },
  {
    .version = 17, .statement_offset = 120, .function_cache = 45, .error_level = 21,
    .create_extension = 163, .update_extension = 164, .create_publication = 258, .create_subscription = 260, .alter_subscription = 261,
    .create_role = 182, .alter_role = 183, .set_for_role = 184, .drop_role = 185, .grant_role = 152,
    .set_for_database = 232, .rename = 212, .comment = 196, .set = 155, .grant = 149,
    .result_tag = 379, .idle_timer = 9, .placeholder_flag = 512, .check_offset = 168, .assign_offset = 184,
    .function_key_size = 416, .function_key_offset = 32, .function_xmin_offset = 12, .function_use_offset = 544,
    .functions = "PLpgSQL function hash",
  },
  {
    .version = 18, .statement_offset = 144, .function_cache = 47, .error_level = 21,
    .create_extension = 166, .update_extension = 167, .create_publication = 261, .create_subscription = 263, .alter_subscription = 264,
    .create_role = 185, .alter_role = 186, .set_for_role = 187, .drop_role = 188, .grant_role = 155,
    .set_for_database = 235, .rename = 215, .comment = 199, .set = 158, .grant = 152,
    .result_tag = 383, .idle_timer = 9, .placeholder_flag = 512, .check_offset = 168, .assign_offset = 184,
    .function_key_size = 440, .function_key_offset = 0, .function_xmin_offset = 8, .function_use_offset = 32,
    .functions = "Cached function hash",
  },
};
const struct layout *layout;

const struct layout *find_layout(int version) {
  for (size_t i = 0; i < sizeof layouts / sizeof *layouts; i++) {
    if (layouts[i].version == version && sizeof(void *) == sizeof(uint64_t)) return &layouts[i];
  }
  return NULL;
}
