// SPDX-License-Identifier: Apache-2.0
// Follows docs/guide/upgrade.md from the previous release. Installing a tarball is replaced by pointing `robustmq` at that release.
import { test } from 'node:test'
import { PREVIOUS_RELEASE } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { EXECUTABLE } from '../server-process.ts'
import { GuideReader, type Replacement, without } from './guide-reader.ts'

const installing = (version: string, executable: string): Replacement => [
  `npm install -g ./robustmq-${version}.tgz`,
  `printf '#!/bin/sh\\nexec "${process.execPath}" "${executable}" "$@"' > robustmq`,
]

test('upgrade.md', { skip: without() }, async (context) => {
  const earlier = buildReleased(PREVIOUS_RELEASE).executable
  const reader = await GuideReader.atFirstNode(context, [process.execPath, earlier])
  await reader.type('robustmq sub -i archive -c -q 1 -t plant/# -E\nrobustmq pub -t plant/line1 -q 1 -m before')
  await reader.follow('upgrade.md', [installing('VERSION', EXECUTABLE), installing('EARLIER', earlier)])
  await reader.type('robustmq sub -i archive -c -q 1 -t plant/# -C 1     # prints: before')
})
