// SPDX-License-Identifier: Apache-2.0
// Names of metrics that were released and are replaced: dashboards and alerts go on finding them. A new name leads to its old one.

export const FORMER_NAMES: ReadonlyMap<string, string> = new Map([
  ['robustmq_meta_commands_total', 'meta_commands_total'],
  ['robustmq_meta_entries_total', 'meta_entries_total'],
  ['robustmq_meta_retained_messages', 'meta_retained_messages'],
  ['robustmq_engine_entry_hits_total', 'robustmq_engine_entry_hits'],
  ['robustmq_engine_entry_misses_total', 'robustmq_engine_entry_misses'],
  ['robustmq_raft_log_index_page_hits_total', 'robustmq_raft_log_index_page_hits'],
  ['robustmq_raft_log_index_page_misses_total', 'robustmq_raft_log_index_page_misses'],
])

/** Of the library's own metrics, those that list every handle of the process several times; `active-resources` gives them for less. */
export const COSTLY_NAMES: readonly string[] = Object.freeze([
  'nodejs_active_handles',
  'nodejs_active_handles_total',
  'nodejs_active_requests',
  'nodejs_active_requests_total',
  'nodejs_active_resources',
  'nodejs_active_resources_total',
])
