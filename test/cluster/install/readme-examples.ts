// SPDX-License-Identifier: Apache-2.0
// Runs the README's examples with an installed `robustmq` command, outside the checkout and on the default ports.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import type { TestContext } from 'node:test'
import { VERSION } from '#base/version'
import { eventually } from '../eventually.ts'
import { codeBlocksAfter, hasNetworkNamespaces, LINK_PACKAGES, printedBy, save, startManualShell } from '../manual-node.ts'
import { withoutClient } from '../rocketmq/clients.ts'

type Shell = (command: string) => Promise<string>

const OPTIONS = { skip: withoutClient || (!hasNetworkNamespaces && 'it needs iproute2 and root') }

export const HEAD = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: import.meta.dirname, encoding: 'utf8' }).trim()

export async function testReadmeExamples(context: TestContext, executable: string): Promise<void> {
  const examples = { version, 'quick start': quickStart, 'four protocols': fourProtocols, 'remote clients': remoteClients }
  for (const [name, example] of Object.entries(examples)) {
    await context.test(name, OPTIONS, async (scope) => {
      const shell = await startManualShell(scope, [executable])
      await example(async (command) => (await shell(command)).trim())
    })
  }
}

/** Resolves with the ready line. */
async function startNode(run: Shell, configFile = ''): Promise<string> {
  await run(`: > node.log; robustmq ${configFile} >> node.log 2>&1 & echo $! > node.pid`)
  const readyLine = (log: string): string => /^robustmq \S+ ready: .*/m.exec(log)?.[0] ?? assert.fail(log)
  return await eventually(async () => readyLine(await run('cat node.log')), { intervalMs: 200 })
}

async function version(run: Shell): Promise<void> {
  assert.equal(await run('robustmq --version'), `robustmq ${VERSION}`)
  const verbose = new RegExp(`^robustmq ${VERSION}\ncommit ${HEAD.slice(0, 12)}(-dirty)?\nbuild [0-9a-f]{10}$`)
  assert.match(await run('robustmq --version --verbose'), verbose)
}

async function quickStart(run: Shell): Promise<void> {
  const [, readyLine, commands = ''] = codeBlocksAfter('README.md', '## Quick start')
  const [subscribe = '', publish = '', receive = ''] = commands.replaceAll('npx ', '').split('\n')
  assert.equal(await startNode(run), readyLine)
  for (const command of [subscribe, publish]) assert.equal(await run(command), '')
  await run('kill -KILL $(cat node.pid)')
  await eventually(async () => assert.equal(await run('ss -Hltn'), ''))
  await startNode(run)
  assert.equal(await run(receive), printedBy(receive))
  assert.notEqual(await run('cat data/admin-password'), '')
}

async function fourProtocols(run: Shell): Promise<void> {
  const [config = '', script = '', commands = ''] = codeBlocksAfter('README.md', '## One message, four protocols')
  const [read = '', publish = ''] = commands.replaceAll('npx ', '').split('\n')
  await run(`${LINK_PACKAGES}mkdir demo\n${save('robustmq.toml', config)}${save('demo/read.cjs', script)}`)
  await startNode(run, 'robustmq.toml')
  await run(`exec > consumed 2> consumer.log\n${read}`)
  await eventually(async () => assert.match(await run('cat consumed consumer.log'), /^ready$/m))
  await run(publish)
  await eventually(async () => assert.deepEqual((await run('grep -F 21.5 consumed | sort')).split('\n'), printedBy(publish).split(', ')))
}

async function remoteClients(run: Shell): Promise<void> {
  const [config = ''] = codeBlocksAfter('README.md', '## Accepting remote clients')
  const hashLine = await run('echo secret | robustmq --hash-password')
  await run(
    save(
      'robustmq.toml',
      config.replace(/^password_hash.*/m, () => hashLine),
    ),
  )
  await run('ip address add 192.0.2.1/32 dev lo')
  await startNode(run, 'robustmq.toml')
  const publish = 'robustmq pub -h 192.0.2.1 -t plant/line1 -q 1 -m hello'
  await run(`${publish} -u meter-7 -P secret`)
  for (const login of ['', '-u meter-7 -P wrong']) await assert.rejects(run(`${publish} ${login}`), /password|not authorized/i)
}
