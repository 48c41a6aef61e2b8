// SPDX-License-Identifier: Apache-2.0
// Follows the three tasks of the manual's page on backups. Only the archive's directory and the time of the deletion are filled in.
import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { codeBlocksAfter, hasNetworkNamespaces, save, startManualShell } from '../manual-node.ts'
import { temporaryDirectory } from '../server-process.ts'
import { pathsIn } from './site.ts'

const PAGE = 'docs/operate/backup.md'
const OPTIONS = { timeout: 600_000, skip: !hasNetworkNamespaces && 'network namespaces need root' }
const LISTENERS = 'kafka.port = 9092\namqp.port = 5672\n'
const TRIAL = 'data_path = "trial"\nhttp_port = 58081\nmqtt = { tcp_port = 1884, ws_port = 0 }\n'
const LOG_IN = 'robustmq ctl login < data/admin-password'
const OTHERS_MAY_ACCESS = 0o007

test('the tasks of the page on backups', OPTIONS, async (context) => {
  const vault = temporaryDirectory(context)
  const blocksOf = (heading: string): readonly string[] =>
    codeBlocksAfter(PAGE, `## ${heading}`).map((code) => code.replaceAll('/mnt/backup', vault))
  const run = await startManualShell(context)
  /** The last line starts a node, which gets a terminal of its own. */
  const runAndStart = async (name: string, commands: string): Promise<string> => {
    const output = await run(`${commands} >${name}.log 2>&1 &\necho $! >${name}.pid`)
    await eventually(async () => assert.match(await run(`cat ${name}.log`), / ready: /))
    return output
  }
  const stop = (name: string): Promise<string> =>
    run(`kill $(cat ${name}.pid)\nwhile kill -0 $(cat ${name}.pid) 2>/dev/null; do sleep 0.05; done`)
  const payloadsOf = async (command: string): Promise<readonly string[]> =>
    Array.from((await run(`robustmq ctl ${command} -o json`)).matchAll(/"payload": ?"([^"]*)"/g), ([, payload = '']) => payload)
  const assertMessages = (): Promise<void> =>
    eventually(async () => {
      assert.deepEqual(await payloadsOf('queues peek jobs'), ['resize', 'crop'])
      assert.deepEqual(await payloadsOf("messages list '$rescued/plant/temp' --from earliest"), ['21', '22'])
      assert.equal(await run('kcat -C -q -e -b 127.0.0.1:9092 -t orders -K ='), 'ann=tea\nbo=milk\n')
    })
  await runAndStart('old', `${save('robustmq.toml', LISTENERS)}robustmq robustmq.toml`)
  await run(`${LOG_IN}
    amqp-declare-queue -d -q jobs
    for job in resize crop; do amqp-publish -p -r jobs -b $job; done
    printf '21\\n22\\n' | mosquitto_pub -q 1 -t plant/temp -l
    robustmq ctl kafka-topics create orders
    printf 'ann=tea\\nbo=milk\\n' | kcat -P -b 127.0.0.1:9092 -t orders -K =`)

  await context.test('turn backups on', async () => {
    const [tables = '', commands = ''] = blocksOf('Turn backups on')
    await run(`${save('robustmq.toml', LISTENERS + tables)}kill -HUP $(cat old.pid)`)
    await eventually(async () => assert.match(await run('cat old.log'), /reloaded/))
    assert.match(await run(commands), /complete.*\bok\b.*the point is intact/s)
    const files = pathsIn(vault)
    assert.ok(files.length > 0)
    assert.deepEqual(
      files.filter((name) => (statSync(`${vault}/${name}`, { throwIfNoEntry: false })?.mode ?? 0) & OTHERS_MAY_ACCESS),
      [],
    )
  })

  await context.test('get back a deleted queue or topic', async () => {
    const [rescue = '', restore = ''] = blocksOf('Get back a deleted queue or topic')
    const config = TRIAL + blocksOf('Turn backups on')[0]
    const deletedAt = new Date().toISOString()
    await run(`robustmq ctl queues delete jobs
      robustmq ctl topics delete plant/temp
      robustmq ctl kafka-topics delete orders
      robustmq ctl backups now`)
    await run(rescue)
    await assertMessages()
    await runAndStart('trial', save('trial.toml', config) + restore.replace(/--at \S+/, `--at ${deletedAt}`))
    assert.deepEqual(await payloadsOf('messages list plant/temp --from earliest --config trial.toml'), ['21', '22'])
    await stop('trial')
  })

  await context.test('move to another region', async () => {
    const [lastPoint = '', restore = ''] = blocksOf('Move to another region')
    await run(`mosquitto_sub -c -i reader -q 1 -t news -E
      mosquitto_pub -q 1 -t news -m moving`)
    await run(lastPoint)
    await stop('old')
    await run('mv data/admin-password . && rm -r data')
    await runAndStart('new', restore)
    await run('robustmq ctl login < admin-password')
    await assertMessages()
    assert.equal(await run('mosquitto_sub -c -i reader -q 1 -t unrelated -C 1'), 'moving\n')
    assert.match(await run('robustmq ctl backups now'), /complete/)
  })
})
