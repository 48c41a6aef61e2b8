// SPDX-License-Identifier: Apache-2.0
// The server is a RobustMQ node with its Kafka listener; records are read back with librdkafka.
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { KAFKA_SINK } from '../../../../src/connector/sink/kafka/kafka-sink.ts'
import { FaultProxy } from '../../fault-proxy.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../../server-process.ts'
import { readKafka } from './message-clients.ts'
import { Pipeline } from './pipeline.ts'
import { sinkContract } from './sink-contract.ts'

const withoutKcat = spawnSync('kcat', ['-V']).error !== undefined && 'there is no kcat command here'

test('the Kafka sink keeps the contract', { skip: withoutKcat }, async (context) => {
  const port = await freePort()
  const proxy = await FaultProxy.open(context, port)
  const brokers = `127.0.0.1:${proxy.port}`
  await ServerProcess.start({
    context,
    directory: temporaryDirectory(context),
    settings: [`kafka.port=${port}`, `kafka.advertised_address=${brokers}`, 'kafka.initial_rebalance_delay=0s'],
  })
  const destination = (topic: string, payload = '${payload}') => ({
    settings: { brokers, topic, payload },
    read: async (): Promise<Buffer[]> => {
      const words = ['-b', brokers, '-Ceq', '-t', topic, '-X', 'fetch.wait.max.ms=10', '-f', '%s<end>']
      const { stdout } = await promisify(execFile)('kcat', words, { encoding: 'latin1' })
      return stdout
        .split('<end>')
        .slice(0, -1)
        .map((value) => Buffer.from(value, 'latin1'))
    },
  })
  const advertised = { omitted: 'clients connect to the advertised address, so network faults are injected there, below' }

  await sinkContract(context, {
    type: KAFKA_SINK,
    port: advertised,
    destination: ({ name }) => destination(name),
    messages: ({ name }) => ({ settings: { brokers, topic: name }, read: () => readKafka(brokers, name) }),
    expected: ({ bytes }) => bytes,
    deduplicates: false,
    shortTimeout: advertised,
    columns: {
      destination: ({ name }) => destination(name, '${payload.v.n}'),
      cases: {
        value: [
          ['{"n":9007199254740993}', Buffer.from('9007199254740993')],
          ['{"n":21.0}', Buffer.from('21.0')],
          ['{}', /is missing/],
        ],
      },
    },
    poison: ({ name }) => ({ ...destination(name), payload: 'x'.repeat(1_200_000), reason: /larger/ }),
    throttled: { omitted: 'Kafka throttles by delaying responses, which the timeout covers' },
  })

  await context.test('an idle disconnect and a timeout lose nothing', async (at) => {
    const { settings, read } = destination('faults')
    const pipeline = await Pipeline.open(at, KAFKA_SINK, { ...settings, timeout: '1s' })
    await pipeline.deliver(pipeline.records(['1']))
    proxy.cut()
    await pipeline.deliver(pipeline.records(['2']))
    proxy.inject({ kind: 'swallow', after: /./s })
    await Promise.all([pipeline.deliver(pipeline.records(['3'])), pipeline.failure().finally(() => proxy.heal())])
    assert.deepEqual(new Set((await read()).map(String)), new Set(['1', '2', '3']))
    assert.equal(pipeline.deadLetters.size, 0)
  })
})
