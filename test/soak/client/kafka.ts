// SPDX-License-Identifier: Apache-2.0
// Kafka clients on librdkafka. A connection is one process of `kafka-client.py`, which ends with SIGKILL.
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { PYTHON } from '../../cluster/kafka/steady-clients.ts'
import type { Outcome } from '../ledger.ts'
import { type Connection, type Consume, onAbort, type Produce } from './client.ts'

const PROGRAM = fileURLToPath(new URL('../../../../test/soak/client/kafka-client.py', import.meta.url))

function launch(connection: Connection, ...words: readonly string[]) {
  const { brokers, username, password } = connection
  const child = spawn(PYTHON, ['-B', PROGRAM, brokers.map(({ kafka }) => `127.0.0.1:${kafka}`).join(), username, password, ...words])
  onAbort(connection, () => child.kill('SIGKILL'))
  let errors = ''
  child.stderr.on('data', (chunk) => {
    errors = (errors + chunk).slice(-400)
  })
  child.stdin.on('error', () => {})
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    write: (value: unknown) => child.stdin.write(`${JSON.stringify(value)}\n`),
    async read() {
      const { done, value } = await lines.next()
      if (done) throw new Error(`the client has ended: ${errors}`)
      return JSON.parse(value)
    },
  }
}

/** An idempotent producer. With an id, each batch is a transaction, and every fifth is aborted. A series' name ends with its partition. */
export function kafkaProducer(transactionalId?: string): Produce {
  let batches = 0
  return async (connection, nextBatch) => {
    const { read, write } = launch(connection, 'produce', transactionalId ?? '')
    await read()
    for (;;) {
      const batch = await nextBatch(connection.signal)
      const aborts = transactionalId !== undefined && ++batches % 5 === 0
      let outcome: Outcome = aborts ? 'aborted' : 'unknown'
      try {
        write({
          aborts,
          records: batch.map(({ topic, series, key, payload }) => [topic, Number(series.name.split('/').at(-1)), key, payload]),
        })
        outcome = await read()
      } finally {
        for (const { settle } of batch) settle(outcome)
      }
    }
  }
}

/** The only member of a consumer group, with `read_committed`. */
export function kafkaConsumer(group: string, topics: readonly string[]): Consume {
  return async (connection, ledger, state) => {
    const { read } = launch(connection, 'consume', group, ...topics)
    await read()
    state.isSubscribed = true
    for (;;) ledger.receive(await read())
  }
}

/** Reads the topics from their beginning. Each connection has a new group, because an earlier one may have committed its offsets. */
export function kafkaReplay(topics: readonly string[]): Consume {
  return (connection, ledger, state) => kafkaConsumer(`replay-${randomUUID()}`, topics)(connection, ledger, state)
}
