// SPDX-License-Identifier: Apache-2.0
// Follows the pages of the guide that need only a standalone node. They share it, as they do for a reader, so no page may break a later one.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GuideReader, without } from './guide-reader.ts'

const PAGES = ['first-node.md', 'settings.md', 'retention.md', 'messages.md', 'connectors.md', 'monitoring.md', 'backup.md', 'git.md']

test('the everyday tasks of the guide', { skip: without('/usr/bin/curl', '/usr/bin/amqp-consume') }, async (context) => {
  const reader = await GuideReader.open(context)
  for (const page of PAGES) await context.test(page, () => reader.follow(page))

  await context.test('the connector has sent nothing that the page does not mention', async () => {
    const paths = await reader.run('grep -o "^/alerts/[0-9]*" received.log | uniq')
    assert.deepEqual(paths.split('\n'), ['/alerts/8', '/alerts/6', '/alerts/9', '/alerts/5'])
  })
})
