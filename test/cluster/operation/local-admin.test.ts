// SPDX-License-Identifier: Apache-2.0
// Administration with --config on any node, and the password reset of docs/operate/recovery.md.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'

const RESET = 'operators update admin --password'

/** `robustmq ctl` for a user whose logins and node.toml are in `home`. */
function ctl(home: string, words: string, input = ''): { readonly status: number | null; readonly output: string } {
  const options = { input, cwd: home, env: { XDG_CONFIG_HOME: home }, encoding: 'utf8' } as const
  const { status, stdout, stderr } = spawnSync(process.execPath, [EXECUTABLE, 'ctl', ...words.split(' ')], options)
  return { status, output: stdout + stderr }
}

function assertDone({ status, output }: ReturnType<typeof ctl>): void {
  assert.equal(status, 0, output)
}

const configure = (home: string, { httpPort }: ServerProcess, directory: string, more = ''): void =>
  writeFileSync(`${home}/node.toml`, `data_path = "${directory}"\nhttp_port = ${httpPort}\n${more}`)

test('a single node resets a lost password, which ends old logins', async (context) => {
  const [home, directory] = [temporaryDirectory(context), temporaryDirectory(context)]
  configure(home, await ServerProcess.start({ directory, context }), directory)
  const old = readFileSync(`${directory}/admin-password`, 'utf8')
  rmSync(`${directory}/admin-password`)
  assert.equal(statSync(`${directory}/admin-token`).mode & 0o777, 0o600)

  assertDone(ctl(home, `${RESET} --config node.toml`, 'second password'))
  assertDone(ctl(home, 'login --config node.toml', 'second password'))
  assertDone(ctl(home, `${RESET} --config node.toml`, 'third password'))
  assert.match(ctl(home, 'me').output, /is not valid any more/)
  assertDone(ctl(home, 'me --config node.toml'))
  assert.match(ctl(home, 'login', old).output, /wrong password/)
})

test('a broker-only node resets the password for the cluster, and its token is valid on no other node', async (context) => {
  const home = temporaryDirectory(context)
  const cluster = await MetaCluster.start(context, { nodes: 1, settings: ['roles=meta,engine', 'engine.stripes=1'] })
  const broker = await cluster.spawnBroker('broker')
  await broker.untilReady()
  const directory = `${dirname(cluster.directoryOf(1))}/broker`
  const asBroker = `roles = ["broker"]\nmeta_addrs = { 1 = "${cluster.addressOf(1)}" }\n[cluster]\nsecret = "a_secret_of_this_test"`
  configure(home, cluster.process(1), directory, asBroker)
  assert.match(ctl(home, 'me --config node.toml').output, /does not use the data in/)

  configure(home, broker, directory, asBroker)
  assertDone(ctl(home, `${RESET} --config node.toml`, 'second password'))
  await eventually(() => assertDone(ctl(home, `login --url 127.0.0.1:${cluster.process(1).httpPort}`, 'second password')))
})
