// SPDX-License-Identifier: Apache-2.0
// The keys of [[connector]] and [[link]]. Only the name is validated here; the connector type validates the rest.
import { otherKeys, tables, text } from '../key.ts'
import { whenLosing } from '../key-risk.ts'

export const CONNECTOR_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/

const NAME = { pattern: CONNECTOR_NAME, expected: '1 to 64 letters, digits, ".", "_" or "-"' }

export const CONNECTORS = tables(
  'Connectors forward messages to databases, HTTP services, other brokers and files. They can also be created at run time: robustmq ctl connectors.',
  {
    name: text({
      example: 'readings',
      ...NAME,
      text: 'Connector name. Records that the sink rejects are published to $dlq/NAME.',
    }),
    settings: otherKeys({
      example: {
        type: 'postgresql',
        filter: 'plant/#',
        url: '${env:CONNECTOR_PG}',
        sql: 'insert into readings values (${id}, ${time}, ${payload.temp}) on conflict do nothing',
      },
      text: 'The remaining keys depend on the type: robustmq ctl connectors types --output json.',
    }),
  },
  { reload: true, risk: whenLosing('backlog-loss', 'a removed or changed connector may lose its backlog once the change is confirmed') },
)

export const LINKS = tables(
  'Links exchange messages with a hub, each exactly once. A link is a connector of the type "link", and shares its names with them.',
  {
    name: text({ example: 'cloud', ...NAME, text: 'Link name. Messages that the hub rejects are published to $dlq/NAME.' }),
    settings: otherKeys({
      example: { url: 'wss://mq.example:8084/link', username: 'site7', password: '${env:CONNECTOR_LINK}', up: [{ filter: 'plant/#' }] },
      text: 'The remaining keys are those of the connector type "link".',
    }),
  },
  { reload: true, risk: whenLosing('backlog-loss', 'a removed or changed link may lose its backlog once the change is confirmed') },
)
