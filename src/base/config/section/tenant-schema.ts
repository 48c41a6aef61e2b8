// SPDX-License-Identifier: Apache-2.0
// The keys of [[tenant]], which the admin API accepts too.

import { isHostEntry } from '../../allowed-hosts.ts'
import { TENANT_NAME, TENANT_NAME_EXPECTED } from '../../tenant-name.ts'
import { boolean, choice, integer, optional, size, tables, text, texts } from '../key.ts'
import { ARCHIVE_NAME } from './archive-schema.ts'

const count = (example: number, text: string) => optional(integer({ example, min: 0, max: 1_000_000_000, text }))
const rate = (example: number, text: string) => optional(integer({ example, min: 1, max: 1_000_000_000, text }))
const byteRate = (example: string, text: string) => optional(size({ example, min: '1KiB', max: '1024GiB', text }))

const TENANT_NAME_KEY = { pattern: TENANT_NAME, expected: TENANT_NAME_EXPECTED } as const

/** The column by which a table of the file belongs to a tenant. */
export const OWNING_TENANT = optional(
  text({ example: 'default', ...TENANT_NAME_KEY, text: 'The tenant that has this topic. Default: default.' }),
)

export const TENANTS = tables(
  'Tenants are separate namespaces with their own users and data. Quotas apply to the whole cluster and to all protocols together, and are unlimited by default. Tenants can also be created at run time: robustmq ctl tenants.',
  {
    name: text({ example: 'acme', ...TENANT_NAME_KEY, text: 'Tenant name. Its user "ann" logs in as "acme+ann".' }),
    connections: count(5000, 'Maximum connected clients.'),
    connectRate: rate(100, 'Maximum logins per second.'),
    sessions: count(10_000, 'Maximum MQTT sessions, including offline ones.'),
    subscriptions: count(50_000, 'Maximum MQTT subscriptions, including those of offline sessions.'),
    retained: count(100_000, 'Maximum retained messages.'),
    delayed: count(10_000, 'Maximum pending delayed messages.'),
    partitions: count(100, 'Maximum Kafka partitions.'),
    queues: count(100, 'Maximum AMQP queues.'),
    schemas: count(100, 'Maximum schema subjects.'),
    connectors: count(10, 'Maximum connectors, transforms and links.'),
    searches: count(4, 'Maximum concurrent searches.'),
    messageRate: rate(10_000, 'Published messages per second, beyond which publishers get backpressure.'),
    byteRate: byteRate('10MiB', 'Published bytes per second, beyond which publishers get backpressure.'),
    deliveryByteRate: byteRate('50MiB', 'Delivered bytes per second, beyond which deliveries slow down.'),
    storedBytes: optional(
      size({ example: '50GiB', min: '1MiB', max: '1024TiB', text: 'Maximum size of one replica of the stored messages, queues included.' }),
    ),
    onFull: optional(
      choice({
        example: 'reject',
        values: ['reject', 'drop-oldest'],
        text: 'At stored_bytes: "reject" new messages (the default), or "drop-oldest", which never takes from queues.',
      }),
    ),
    countAllBytes: optional(
      boolean({
        example: true,
        text: 'The byte quotas also cover retained, delayed, half and will messages, subscriptions, copies in queues, and reads over HTTP. Default: true.',
      }),
    ),
    exactMaxBytes: optional(
      boolean({
        example: true,
        text: 'From 90 % of stored_bytes, the size limit of an independent topic deletes single messages instead of whole files. Default: true.',
      }),
    ),
    archives: optional(
      texts({
        example: ['cold'],
        mayBeEmpty: true,
        pattern: ARCHIVE_NAME,
        expected: 'the name of an [[archive]] table',
        text: 'The archives that the tenant may use, also for external storage. Default: none.',
      }),
    ),
    archivedBytes: optional(
      size({
        example: '1TiB',
        min: '1MiB',
        max: '1024TiB',
        text: 'Maximum size of the messages in archives, external ones included. Beyond it, packing stops and external messages are refused.',
      }),
    ),
    connectorHosts: optional(
      texts({
        example: ['db.acme.example', '10.1.0.0/16'],
        pattern: { test: (text) => text.length <= 255 && isHostEntry(text) },
        expected: 'a host name, an IP address or a CIDR range, optionally with a port, as in db:5432 or [fd00::1]:5432',
        text: 'The hosts that connectors and links of the tenant may reach. Default: none.',
      }),
    ),
  },
  { reload: true, risk: 'topics' },
)
