// SPDX-License-Identifier: Apache-2.0
// Generated topics and backlogs in all protocols keep their values and their order through upgrades, rollbacks and finalizing with the
// real releases. HISTORY_SEED=n starts from another seed, which also selects the history.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { depth } from '../../depth.ts'
import { type History, type Phase, runHistory } from './history/installation.ts'
import type { ReleaseName } from './history/releases.ts'
import { SPARKPLUG_ROOT } from './history/topics.ts'

const FIRST_SEED = Number(process.env['HISTORY_SEED'] ?? 1)

/** Upgrades, rolls back, upgrades and finalizes. */
function roundTrip(from: ReleaseName, to: ReleaseName, { hasSparkplugRisk = false } = {}): readonly Phase[] {
  const upgraded = { release: to, rollbackTo: from, hasSparkplugRisk }
  return [upgraded, { release: from }, { ...upgraded, finalizes: true }]
}

const ON_0_2_0: Phase = { release: '0.2.0' }
const TO_0_3_0: Phase = { release: '0.3.0', reordersSparkplug: true }
const RESTART: Phase = { release: 'today' }
const NEW_ON_0_3_0: History = { phases: [{ release: '0.3.0' }, ...roundTrip('0.3.0', 'today')] }

const HISTORIES: readonly (readonly [string, History])[] = [
  ['of 0.2.0', { phases: [ON_0_2_0, ...roundTrip('0.2.0', 'today')] }],
  ['that is unfinalized on 0.3.0', { phases: [ON_0_2_0, TO_0_3_0, ...roundTrip('0.3.0', 'today', { hasSparkplugRisk: true }), RESTART] }],
  ['that was finalized on 0.3.0', { phases: [ON_0_2_0, { ...TO_0_3_0, finalizes: true }, ...roundTrip('0.3.0', 'today')] }],
  ['of 0.2.0 that is finalized at once', { phases: [ON_0_2_0, { release: 'today', rollbackTo: '0.2.0', finalizes: true }, RESTART] }],
  ['of 0.3.0', NEW_ON_0_3_0],
  ['of 0.3.0 with one stripe', { ...NEW_ON_0_3_0, settings: ['engine.stripes=1'] }],
  [
    'that goes to 0.3.0 after a rollback to 0.2.0',
    {
      phases: [
        ON_0_2_0,
        { release: 'today', rollbackTo: '0.2.0' },
        ON_0_2_0,
        TO_0_3_0,
        { release: 'today', rollbackTo: '0.3.0', hasSparkplugRisk: true, finalizes: true },
      ],
    },
  ],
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
      phases: [ON_0_2_0, ...roundTrip('0.2.0', '0.3.0')],
      // The rollback hides these too, but no later message overtakes them, so the run would end in a timeout.
      omits: ({ name, isRetained = false }) => isRetained && name.startsWith(SPARKPLUG_ROOT),
    }
    const findings = await runHistory(context, history, FIRST_SEED)
    const summary = new Set(findings.map(({ kind, topic }) => `${kind} under ${topic.split('/')[0]}`))
    assert.deepEqual([...summary].sort(), [`missing under ${SPARKPLUG_ROOT}`, `reordered under ${SPARKPLUG_ROOT}`])
  })
