// SPDX-License-Identifier: Apache-2.0
// Every mutant still applies to the source, so that a change is noticed now and not at the next mutation run.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { countText, MUTANTS, replacementsOf } from '../../sim/mutants/mutant-hunt.ts'

it('the text that each mutant replaces is in the compiled program exactly once', async () => {
  const outdated: string[] = []
  for (const mutant of MUTANTS)
    for (const replacement of replacementsOf(mutant)) {
      const count = await countText(replacement)
      if (count !== 1) outdated.push(`${mutant.name}: ${count} times in ${replacement.file}`)
    }
  assert.deepEqual(outdated, [])
})

it('no two mutants have one name', () => {
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length)
})
