// SPDX-License-Identifier: Apache-2.0
// Generated topics and backlogs in all protocols keep their values and their order through upgrades, rollbacks and finalizing with the
// real releases. HISTORY_SEED=n starts from another seed, which also selects the history.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { depth } from '../../depth.ts'
import { type History, type Phase, runHistory } from './history/installation.ts'
import { SPARKPLUG_ROOT } from './history/topics.ts'

const FIRST_SEED = Number(process.env['HISTORY_SEED'] ?? 1)

const ON_0_2_0: Phase = { release: '0.2.0' }
const TO_0_3_0: Phase = { release: '0.3.0', reordersSparkplug: true }
const ON_0_4_0: Phase = { release: '0.4.0' }
const TODAY: Phase = { release: 'today' }
/** Upgrades, rolls back, upgrades and finalizes. */
const ROUND_TRIP: readonly Phase[] = [TODAY, ON_0_4_0, { ...TODAY, finalizes: true }]
const NEW_ON_0_3_0: History = { phases: [{ release: '0.3.0' }, ...ROUND_TRIP] }

const HISTORIES: readonly (readonly [string, History])[] = [
  ['of 0.2.0', { phases: [ON_0_2_0, ...ROUND_TRIP] }],
  ['of 0.2.0 that is unfinalized on 0.3.0', { phases: [ON_0_2_0, TO_0_3_0, { ...TODAY, finalizes: true }, TODAY] }],
  ['of 0.2.0 that was finalized on 0.3.0', { phases: [ON_0_2_0, { ...TO_0_3_0, finalizes: true }, ...ROUND_TRIP] }],
  ['of 0.2.0 that is unfinalized on 0.4.0', { phases: [ON_0_2_0, ON_0_4_0, { ...TODAY, finalizes: true }, TODAY] }],
  ['of 0.2.0 that was finalized on 0.4.0', { phases: [ON_0_2_0, { ...ON_0_4_0, finalizes: true }, ...ROUND_TRIP] }],
  ['that went to 0.3.0 after a rollback from 0.4.0', { phases: [ON_0_2_0, ON_0_4_0, ON_0_2_0, TO_0_3_0, TODAY] }],
  ['of 0.3.0', NEW_ON_0_3_0],
  ['of 0.3.0 with one stripe', { ...NEW_ON_0_3_0, settings: ['engine.stripes=1'] }],
  ['of 0.4.0', { phases: [ON_0_4_0, ...ROUND_TRIP] }],
]

for (let seed = FIRST_SEED; seed < FIRST_SEED + depth(1, HISTORIES.length); seed++) {
  const [name, history] = HISTORIES.at((seed - 1) % HISTORIES.length) ?? assert.fail(`${seed} is not a seed`)
  test(`an installation ${name} loses and reorders nothing (seed ${seed})`, async (context) => {
    const findings = await runHistory(context, history, seed)
    assert.deepEqual(findings.slice(0, 20), [], `${findings.length} findings, first ${JSON.stringify(findings.slice(0, 20), null, 1)}`)
  })
}

if (depth(false, true))
  test('the same test finds that an upgrade to 0.3.0 reorders and hides Sparkplug messages, and nothing else', async (context) => {
    const history: History = {
      phases: [ON_0_2_0, { release: '0.3.0' }, ON_0_2_0, { release: '0.3.0', finalizes: true }],
      // The rollback hides these too, but no later message overtakes them, so the run would end in a timeout.
      omits: ({ name, isRetained = false }) => isRetained && name.startsWith(SPARKPLUG_ROOT),
    }
    const findings = await runHistory(context, history, FIRST_SEED)
    const summary = new Set(findings.map(({ kind, topic }) => `${kind} under ${topic.split('/')[0]}`))
    assert.deepEqual([...summary].sort(), [`missing under ${SPARKPLUG_ROOT}`, `reordered under ${SPARKPLUG_ROOT}`])
  })
