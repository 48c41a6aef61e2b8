// SPDX-License-Identifier: Apache-2.0
// Groups the nouns of `robustmq ctl` by task, for the help and the reference page. A resource that is not listed joins the task that it names.
import { RESOURCES } from '#contract/resource/resources'

export const NOUNS_BY_TASK: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    Setup: 'login logout contexts me completion export diff apply',
    Debug: 'alarms backlogs connections diagnose events trace log-level support-bundle',
    Messages: 'publish publish-many messages message-moves topics topic-metrics',
    MQTT: 'clients sessions subscriptions shared-subscriptions slow-subscriptions retained delayed',
    Kafka: 'kafka-topics kafka-groups kafka-views kafka-acls kafka-transactions kafka-connections',
    AMQP: 'queues exchanges bindings consumers policies vhosts definitions permissions topic-permissions',
    RocketMQ: 'rocketmq-topics rocketmq-groups',
    Pipelines: 'connectors links schemas',
    Access: 'access users acl-rules anonymous bans tenants operators api-keys sso-sessions audit',
    Storage: 'topic-settings changes unread message-logs archive backup backups trial',
    Cluster: 'nodes config cluster locate raft-groups replica-moves',
  }).map(([task, nouns]) => [
    task,
    [...new Set([...nouns.split(' '), ...RESOURCES.filter(({ ctl }) => ctl.task === task).map(({ name }) => name)])],
  ]),
)

export const NOUNS: readonly string[] = [...NOUNS_BY_TASK.values()].flat()
