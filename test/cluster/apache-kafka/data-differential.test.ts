// SPDX-License-Identifier: Apache-2.0
// RobustMQ answers as Apache Kafka does: records, transactions, topics and configs.
import { test } from 'node:test'
import { withoutJava } from '../java.ts'
import { ACCEPTED_SCRIPTS } from './differential/accepted-scripts.ts'
import { COMPACTION_SCRIPTS } from './differential/compaction-scripts.ts'
import { CONFIG_SCRIPTS } from './differential/config-scripts.ts'
import { FETCH_SCRIPTS } from './differential/fetch-scripts.ts'
import { Pair } from './differential/pair.ts'
import { PRODUCE_SCRIPTS } from './differential/produce-scripts.ts'
import { warmUp, withoutPlaceholders } from './differential/raw-requests.ts'
import { TOPIC_SCRIPTS } from './differential/topic-scripts.ts'
import { TRANSACTION_SCRIPTS } from './differential/transaction-scripts.ts'

/** Both brokers look for expired and replaced records, and for expired transactions, more often than by default. */
const PROMPT = {
  kafka: {
    settings: {
      'log.cleaner.backoff.ms': 200,
      'log.initial.task.delay.ms': 0,
      'log.retention.check.interval.ms': 1000,
      'transaction.abort.timed.out.transaction.cleanup.interval.ms': 500,
    },
  },
  robustmq: { settings: ['engine.retention.check_interval=1s', 'kafka.cluster_admins=ANONYMOUS'] },
}

test('scripted operations get the same answers from Apache Kafka and RobustMQ', { skip: withoutJava }, async (context) => {
  const pair = await Pair.start(context, { area: 'data', normalize: withoutPlaceholders, ...PROMPT })
  await warmUp(pair)
  const scripts = {
    ...TOPIC_SCRIPTS,
    ...CONFIG_SCRIPTS,
    ...PRODUCE_SCRIPTS,
    ...FETCH_SCRIPTS,
    ...COMPACTION_SCRIPTS,
    ...TRANSACTION_SCRIPTS,
    ...ACCEPTED_SCRIPTS,
  }
  await Promise.all(Object.entries(scripts).map(([name, run]) => pair.script(name, () => run(pair))))
  context.diagnostic(`${pair.comparisons} comparisons`)
  pair.verify()
})
