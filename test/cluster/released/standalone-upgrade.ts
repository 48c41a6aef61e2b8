// SPDX-License-Identifier: Apache-2.0
// Data written by a released version is opened by today's, with the configuration file of that version, and nothing in it is lost.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { untilMetric } from '../process-figures.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import type { ReleasedCommit } from './commits.ts'
import { readViews, VIEW_TABLES } from './kafka-states.ts'
import { buildReleased } from './program.ts'
import { type Ending, SETTINGS, statesOf } from './release-states.ts'
import { topicTables } from './stored-states.ts'

const TO_ARCHIVE = 'archive = "cold"\nkeep_local = "1s"\n'

/** Settings that archive all on-disk topics immediately. */
const archiveTables = (path: string): string =>
  `${topicTables(TO_ARCHIVE)}\n[[archive]]\nname = "cold"\ntype = "directory"\npath = "${path}"\npack_age = "1s"\n`

async function untilArchived(server: ServerProcess): Promise<void> {
  await untilMetric(server, 'robustmq_engine_stored_bytes{storage="rocksdb"}', (bytes) => bytes === 0)
  // Kafka topics have no archive here, so some bytes of this type stay.
  await untilMetric(server, 'robustmq_engine_retention_bytes_total{storage="segment"}', (bytes) => bytes > 0)
}

export function testStandaloneUpgrade(release: ReleasedCommit, end: Ending): void {
  const { commit, hasKafka = false, hasArchives = false } = release
  const getsArchive = !hasArchives && end === 'killed'
  test(`data of the released ${commit.slice(0, 7)}, which was ${end}, is opened${getsArchive ? ', and gets an archive' : ''}`, async (context) => {
    const { executable, configFile } = buildReleased(commit)
    const directory = temporaryDirectory(context)
    const archived = archiveTables(temporaryDirectory(context))
    const configWith = (tables: string): string => readFileSync(configFile, 'utf8') + tables
    const options = { directory, settings: SETTINGS, config: configWith(hasArchives ? archived : topicTables()), context }
    const { states, settings, listeners } = await statesOf(context, release, end)
    const withKafka = { ...options, settings }
    const released = await ServerProcess.start({ ...(hasKafka ? withKafka : options), executable })
    for (const state of states) if (!state.isNeverArchived) await state.write(released)
    if (hasArchives) await untilArchived(released)
    for (const state of states) if (state.isNeverArchived) await state.write(released)
    if (end === 'killed') await released.kill()
    else assert.equal(await released.stop(), 0)

    const today = await ServerProcess.start({ ...withKafka, config: (getsArchive ? configWith(archived) : options.config) + VIEW_TABLES })
    if (getsArchive) await untilArchived(today)
    await context.test("Kafka clients read the release's MQTT messages", () => readViews(listeners.kafka))
    for (const state of states) await context.test(state.what, () => state.read(today))
    if (getsArchive || hasArchives) await untilMetric(today, 'robustmq_archive_pieces_total{from="archive"}', (count) => count > 0)
    assert.equal(await today.stop(), 0)
  })
}
