// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { ACCEPTED_DIFFERENCES } from '../cluster/apache-kafka/differential/accepted-differences.ts'

const PAGE = readFileSync(new URL('../../../docs/protocols/kafka-compatibility.md', import.meta.url), 'utf8')

test("the manual's table of differences from Apache Kafka has the rows that the differential test accepts", () => {
  const table =
    /^\| Subject \| Apache Kafka \| RobustMQ \| Reason \|\n.*\n((?:\|.*\n)*)/m.exec(PAGE)?.[1] ?? assert.fail('there is no table')
  assert.deepEqual(
    table.trimEnd().split('\n'),
    ACCEPTED_DIFFERENCES.map(({ request, kafka, robustmq, reason }) => `| ${request} | ${kafka} | ${robustmq} | ${reason} |`),
  )
})
