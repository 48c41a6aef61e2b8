// SPDX-License-Identifier: Apache-2.0
// Today's program restores the backup files and the archives of every format that has them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tomlTable } from '../archives/real-stores.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { freePort } from '../free-ports.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { logIn } from '../tenants/http-caller.ts'
import { byTopic, publishAll, readStored } from '../transform/transform-fixture.ts'
import { RELEASED_COMMITS } from './commits.ts'
import { kafkaStates } from './kafka-states.ts'
import { buildReleased } from './program.ts'
import { SETTINGS } from './release-states.ts'
import { storedStates, topicTables } from './stored-states.ts'

const STEPS = Array.from({ length: 200 }, (_, at) => `step ${at}`)

for (const { commit } of RELEASED_COMMITS.filter(({ isIntermediate, hasArchives }) => hasArchives && !isIntermediate))
  test(`a backup and an archive of the released ${commit.slice(0, 7)} are restored`, async (context) => {
    const { executable } = buildReleased(commit)
    const [directory, file, kafkaPort] = [temporaryDirectory(context), `${temporaryDirectory(context)}/backup`, await freePort()]
    const config =
      tomlTable('archive', { name: 'cold', type: 'directory', path: temporaryDirectory(context) }) +
      tomlTable('topic', { filter: 'steps', archive: 'cold' }) +
      topicTables()
    const options = { context, config, settings: [...SETTINGS, `admin.password=${PASSWORD}`, `kafka.port=${kafkaPort}`] }
    const succeeds = async (...command: Parameters<typeof ServerProcess.run>): Promise<void> => {
      const run = await ServerProcess.run(...command)
      assert.equal(await run.exited, 0, run.stderr)
    }
    const restored = async (...words: readonly string[]): Promise<ServerProcess> => {
      const path = temporaryDirectory(context)
      await succeeds([...words, '--config', `${directory}/config.toml`, '--set', `data_path=${path}`])
      const node = await ServerProcess.start({ ...options, directory: path })
      assert.deepEqual(byTopic(await readStored(await ConnectorApi.login(node.httpPort), 'steps')), { steps: STEPS })
      return node
    }
    const [ofKafka, ofMqtt] = [kafkaStates(context), storedStates('restored')]
    const released = await ServerProcess.start({ ...options, directory, executable })
    const token = (await logIn(released.httpPort, 'admin', PASSWORD)).replace('Bearer ', '')
    const login = { ROBUSTMQ_URL: `127.0.0.1:${released.httpPort}`, ROBUSTMQ_TOKEN: token }
    await publishAll(
      released.port,
      STEPS.map((step) => ['steps', step]),
    )
    await succeeds(['ctl', 'archive', 'snapshot'], executable, login)
    for (const state of ofKafka) await state.write(kafkaPort)
    for (const state of ofMqtt) await state.write(released.port)
    await succeeds(['ctl', 'backup', file], executable, login)
    await released.kill()

    const node = await restored('restore', file)
    for (const state of ofKafka) await context.test(state.what, () => state.read(kafkaPort))
    for (const state of ofMqtt) await context.test(state.what, () => state.read(node.port))
    await node.kill()
    await context.test('the archive', async () => void (await restored('ctl', 'archive', 'restore')))
  })
