// SPDX-License-Identifier: Apache-2.0
// Runs the programs of the manual's client examples as written, with Debian's libraries for Python, Go and Java.
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { codeBlocksAfter, hasNetworkNamespaces, LINK_PACKAGES, save, startManualNode } from '../manual-node.ts'

const PAGE = 'docs/start/clients.md'
const JARS = ['amqp-client', 'slf4j-api'].map((name) => `/usr/share/java/${name}.jar`)
const NEEDED = [
  ...JARS,
  '/usr/bin/javac',
  '/usr/bin/go',
  '/usr/share/gocode/src/github.com/rabbitmq/amqp091-go',
  '/usr/lib/python3/dist-packages/paho',
  '/usr/lib/python3/dist-packages/confluent_kafka',
]
const ENVIRONMENT = `PATH=/usr/bin:$PATH GO111MODULE=off CGO_ENABLED=0 GOPATH=/usr/share/gocode CLASSPATH=${JARS.join(':')}`

const missing = hasNetworkNamespaces ? NEEDED.find((path) => !existsSync(path)) : 'iproute2 and root'

test('the client examples of the manual', { skip: missing !== undefined && `it needs ${missing}` }, async (context) => {
  const [start = '', ...programs] = codeBlocksAfter(PAGE, '# Client examples')
  const commands = [...readFileSync(new URL(`../../../../${PAGE}`, import.meta.url), 'utf8').matchAll(/and run `(.* (\S+))`:/g)]
  assert.deepEqual([commands.length, programs.length], [5, 5])
  const run = await startManualNode(context, LINK_PACKAGES, start)
  for (const [at, [, command = '', file = '']] of commands.entries())
    await context.test(command, async () => assert.equal(await run(`${save(file, programs[at] ?? '')}${ENVIRONMENT} ${command}`), 'hello'))
})
