// SPDX-License-Identifier: Apache-2.0
// Maps renamed metrics to their released names, which stay exposed for existing dashboards and alerts.

export const FORMER_NAMES: ReadonlyMap<string, string> = new Map([
  ['robustmq_meta_commands_total', 'meta_commands_total'],
  ['robustmq_meta_entries_total', 'meta_entries_total'],
  ['robustmq_meta_retained_messages', 'meta_retained_messages'],
  ['robustmq_engine_entry_hits_total', 'robustmq_engine_entry_hits'],
  ['robustmq_engine_entry_misses_total', 'robustmq_engine_entry_misses'],
  ['robustmq_raft_log_index_page_hits_total', 'robustmq_raft_log_index_page_hits'],
  ['robustmq_raft_log_index_page_misses_total', 'robustmq_raft_log_index_page_misses'],
])

/** prom-client's default metrics that `active-resources` replaces. */
export const COSTLY_NAMES: readonly string[] = Object.freeze([
  'nodejs_active_handles',
  'nodejs_active_handles_total',
  'nodejs_active_requests',
  'nodejs_active_requests_total',
  'nodejs_active_resources',
  'nodejs_active_resources_total',
])
