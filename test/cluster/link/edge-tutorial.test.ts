// SPDX-License-Identifier: Apache-2.0
// Follows docs/start/edge-tutorial.md. A command that promises an output is repeated until it has it, as the page says.
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { hasNetworkNamespaces, printedBy, startManualShell } from '../manual-node.ts'

const PAGE = readFileSync(new URL('../../../../docs/start/edge-tutorial.md', import.meta.url), 'utf8')
const skip = !(hasNetworkNamespaces && existsSync('/usr/bin/kcat')) && 'it needs kcat, iproute2 and root'

test('the tutorial from an edge to Kafka', { skip }, async (context) => {
  const run = await startManualShell(context)
  let promises = 0
  for (const [, before = '', language, code = ''] of PAGE.matchAll(/(.*)\n\n```(\w+)\n([^`]*)\n```/g)) {
    const [, file] = /as `([\w.]+)`/.exec(before) ?? []
    if (language !== 'sh') await run(`cat > ${file} <<'END'\n${code}\nEND`)
    // A variable is set in the same shell as the command that uses it.
    for (const command of language === 'sh' ? code.split(/(?<!\\|^id=.*)\n/m) : []) {
      const printed = printedBy(command)
      if (printed === '') await run(command)
      else
        await eventually(async () =>
          assert.equal(await run(command).then((output) => (output.includes(printed) ? printed : output), String), printed),
        )
      if (printed !== '') promises++
    }
  }
  assert.equal(promises, PAGE.split('# prints: ').length - 1)
})
