// SPDX-License-Identifier: Apache-2.0
// Follows docs/guide/tables.md.
import { test } from 'node:test'
import { findOnPath } from '../sinks/message-servers.ts'
import { GuideReader, without } from './guide-reader.ts'

test('tables.md', { skip: without() }, async (context) => {
  if (findOnPath(context, 'duckdb', 'duckdb-cli') !== undefined) await (await GuideReader.atFirstNode(context)).follow('tables.md')
})
