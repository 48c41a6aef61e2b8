// SPDX-License-Identifier: Apache-2.0
// [[connector]]: what is carried where. Only the name is checked here: the other keys belong to the type.
import { otherKeys, tables, text } from '../key.ts'

export const CONNECTOR_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/

export const CONNECTORS = tables(
  'Connectors, which carry messages to databases, web services, other brokers and files. More can be created while the node runs: robustmq ctl connectors.',
  {
    name: text({
      example: 'readings',
      pattern: CONNECTOR_NAME,
      expected: '1 to 64 letters, digits, ".", "_" or "-"',
      text: 'Names the connector. What its target refuses is published to $dlq/NAME.',
    }),
    settings: otherKeys({
      example: {
        type: 'postgresql',
        filter: 'plant/#',
        url: '${env:CONNECTOR_PG}',
        sql: 'insert into readings values (${id}, ${time}, ${payload.temp}) on conflict do nothing',
      },
      text: 'The other keys follow from the type: robustmq ctl connectors types --output json.',
    }),
  },
  { reload: true },
)
