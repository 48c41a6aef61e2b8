// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { hasNetworkNamespaces, printedBy, startManualNode } from '../manual-node.ts'
import { withoutClient } from './clients.ts'

const canRun = hasNetworkNamespaces && ['/usr/bin/amqp-consume', '/usr/bin/kcat'].every(existsSync)
const OPTIONS = { skip: withoutClient || (!canRun && 'it needs amqp-tools, kcat, iproute2 and root') }
const START = 'robustmq robustmq.toml'
const PRINT_METRICS = `node -e "fetch('http://127.0.0.1:58080/metrics').then((response) => response.text()).then(console.log)"`

function codeBlocksAfter(page: string, heading: string): readonly string[] {
  const [, text = ''] = readFileSync(new URL(`../../../../${page}`, import.meta.url), 'utf8').split(`${heading}\n`)
  return Array.from(text.matchAll(/```\w*\n(.*?)\n```/gs), ([, code = '']) => code)
}

const save = (file: string, text: string): string => `cat > ${file} <<'END'\n${text}\nEND\n`

test('README: Kafka, AMQP and RocketMQ clients read one MQTT message', OPTIONS, async (context) => {
  const [config = '', commands = '', script = ''] = codeBlocksAfter('README.md', '## One message, four protocols')
  const run = await startManualNode(context, save('robustmq.toml', config) + save('consumer.cjs', script), START)
  const [background = '', ...others] = commands.split('\n')
  assert.deepEqual([background, ...others].map(printedBy), ['21.5', '', '21.5', '21.5'])
  const consumed = run(background)
  await eventually(async () => assert.match(await run(PRINT_METRICS), /^robustmq_amqp_consumers 1$/m))
  for (const command of others) assert.equal(await run(command), printedBy(command))
  assert.equal(await consumed, printedBy(background))
})

test("the manual's producer reaches an MQTT subscriber", OPTIONS, async (context) => {
  const [config = '', script = ''] = codeBlocksAfter('docs/protocols/rocketmq.md', '# RocketMQ')
  const run = await startManualNode(context, save('robustmq.toml', config) + save('send.cjs', script), START)
  const subscribe = 'robustmq sub -i shop -c -q 1 -t orders'
  assert.equal(await run(`${subscribe} -E && node send.cjs && ${subscribe} -C 1`), 'order 17')
})
