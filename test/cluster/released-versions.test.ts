// SPDX-License-Identifier: Apache-2.0
// Data written by every released version is opened by today's, with the configuration file of that version, and nothing in it is lost.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { RELEASED_COMMITS } from './released/commits.ts'
import { kafkaStates, readViews, VIEW_TABLES } from './released/kafka-states.ts'
import { buildReleased } from './released/program.ts'
import { storedStates, TOPIC_TABLES } from './released/stored-states.ts'
import { freePort, ServerProcess, temporaryDirectory } from './server-process.ts'

/** Small files, so that a log has several. */
const SETTINGS = ['engine.segment_bytes=1MiB']

for (const { commit, hasKafka = false } of RELEASED_COMMITS) {
  for (const end of ['stopped', 'killed'] as const) {
    test(`data of the released ${commit.slice(0, 7)}, which was ${end}, is opened`, async (context) => {
      const { executable, configFile } = buildReleased(commit)
      const directory = temporaryDirectory(context)
      const options = { directory, settings: SETTINGS, config: readFileSync(configFile, 'utf8') + TOPIC_TABLES, context }
      const states = storedStates()
      const kafkaPort = await freePort()
      const withKafka = { ...options, settings: [...SETTINGS, `kafka.port=${kafkaPort}`] }
      const ofKafka = hasKafka ? kafkaStates(context) : []
      const released = await ServerProcess.start({ ...(hasKafka ? withKafka : options), executable })
      for (const state of ofKafka) await state.write(kafkaPort)
      for (const state of states) await state.write(released.port)
      if (end === 'killed') await released.kill()
      else assert.equal(await released.stop(), 0)

      const today = await ServerProcess.start({ ...withKafka, config: options.config + VIEW_TABLES })
      await context.test('its MQTT messages, for Kafka clients', () => readViews(kafkaPort))
      for (const state of ofKafka) await context.test(state.what, () => state.read(kafkaPort))
      for (const state of states) await context.test(state.what, () => state.read(today.port))
      assert.equal(await today.stop(), 0)
    })
  }
}
