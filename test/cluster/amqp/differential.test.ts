// SPDX-License-Identifier: Apache-2.0
// RobustMQ answers as RabbitMQ 4.2 does, with classic queues of either storage. AMQP_SEED=n starts from another seed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { ctl } from './admin-calls.ts'
import { startAmqpCluster, startAmqpNode } from './amqp-nodes.ts'
import { CONSUMER_SCRIPTS } from './differential/consumer-steps.ts'
import { FRAME_SCRIPTS, runFrames } from './differential/frame-scripts.ts'
import { Lockstep } from './differential/lockstep.ts'
import { RandomSteps } from './differential/random-steps.ts'
import { SCRIPTS } from './differential/scripted-steps.ts'
import { findReferenceRabbitmq, launchRabbitmq } from './rabbitmq-server.ts'

const FIRST_SEED = Number(process.env['AMQP_SEED'] ?? 1)
const SEEDS = { segment: 24, memory: 6 }
const STEPS = 150
const settings = [`admin.password=${PASSWORD}`]

test('the same operations get the same answers from RabbitMQ and RobustMQ', async (context) => {
  const program = findReferenceRabbitmq()
  if (program === undefined) return context.skip("it needs conda-forge's rabbitmq-server 4.2 on PATH")
  const [rabbitmq, node, { brokers }] = await Promise.all([
    launchRabbitmq(context, program, [], ['rabbitmq_consistent_hash_exchange']),
    startAmqpNode(context, { settings }),
    startAmqpCluster(context, { settings }),
  ])

  for (const [name, exchanges] of Object.entries(FRAME_SCRIPTS)) {
    await context.test(name, async (script) =>
      assert.deepEqual(await runFrames(script, node.amqpPort, exchanges), await runFrames(script, rabbitmq.port, exchanges)),
    )
  }

  for (const [storage, seeds] of Object.entries(SEEDS)) {
    const policy = ['policies', 'put', 'storage', '', `queue-storage=${storage}`, '--apply-to', 'classic_queues']
    for (const { process } of [node, brokers[0]]) await ctl(process.httpPort, ...policy)

    for (const [index, [name, steps]] of Object.entries(SCRIPTS).entries()) {
      await context.test(`${storage}: ${name}`, async (script) => {
        const lockstep = new Lockstep(rabbitmq.port, [node.amqpPort], `${storage}-script${index}-`)
        script.after(() => lockstep.close())
        for (const step of steps) await lockstep.run(step)
      })
    }

    for (const [index, [name, steps]] of Object.entries(CONSUMER_SCRIPTS).entries()) {
      await context.test(`${storage}: ${name}, on three nodes`, async (script) => {
        const lockstep = new Lockstep(
          rabbitmq.port,
          brokers.map(({ amqpPort }) => amqpPort),
          `${storage}-consumers${index}-`,
        )
        script.after(() => lockstep.close())
        for (const step of steps) await lockstep.run(step)
      })
    }

    for (let seed = FIRST_SEED; seed < FIRST_SEED + seeds; seed++) {
      const ports = (seed % 3 === 0 ? brokers : [node]).map(({ amqpPort }) => amqpPort)
      await context.test(`${storage}: seed ${seed} on ${ports.length === 1 ? 'one node' : 'three nodes'}`, async (run) => {
        const lockstep = new Lockstep(rabbitmq.port, ports, `${storage}-seed${seed}-`)
        run.after(() => lockstep.close())
        const steps = new RandomSteps(seed)
        for (let count = 0; count < STEPS; count++) {
          const step = steps.next()
          steps.update(step, await lockstep.run(step))
        }
      })
    }
  }
})
