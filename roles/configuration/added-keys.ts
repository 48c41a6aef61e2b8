// SPDX-License-Identifier: Apache-2.0
// The keys that the previous release does not know. It refuses to start with one of them, from any source.

import { formatSource, type Source } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import type { Row } from '#base/config/read-tables'
import { PREVIOUS_RELEASE } from '#contract/client/cluster/finalization'

/** 'list[].name' is a key of the tables in a list. A test compares these paths with the schema of that release. */
export const ADDED_KEYS: readonly string[] = [
  'amqp.definitions_file',
  'amqp.management_requires_tag',
  'archive[].bucketKey',
  'archive[].encryption',
  'archive[].kmsKeyId',
  'archive[].nodeRole',
  'admin.oidc.accept_id_tokens',
  'admin.oidc.device_client_id',
  'admin.oidc.device_client_secret',
  'cluster.finalize_after',
  'default_password',
  'default_user',
  'engine.qos0_batch_time',
  'engine.retention.change_hold',
  'kafka.listener',
  'kafka.purge_on_low_disk',
  'kafka.strict_topic_configs',
  'prometheus.require_login',
  'rocketmq.group_start',
  'security.kafka_acl_scope',
  'security.link_authenticators',
  'security.password_storage',
  'security.protect_kafka_topics',
  'tenant[].countAllBytes',
  'tenant[].exactMaxBytes',
  'tenant[].keepUnread',
  'topic[].inherit',
  'topic[].orderBy',
]

/** The added keys that the operator has set. */
export const addedKeysIn = ({ settings }: LoadedConfig): readonly { readonly path: string; readonly source: Source }[] =>
  ADDED_KEYS.flatMap((path) => {
    const [name = path, column] = path.split('[].')
    const { source, value } = settings.get(name) ?? {}
    if (source === undefined || source.kind === 'default' || source.kind === 'stored') return []
    return column === undefined || (value as readonly Row[]).some((row) => row[column] !== undefined) ? { path, source } : []
  })

export const configRollbackRisks = (loaded: LoadedConfig): readonly string[] =>
  addedKeysIn(loaded).map(
    ({ path, source }) => `${PREVIOUS_RELEASE} does not start until ${path} is removed from the configuration: ${formatSource(source)}`,
  )
