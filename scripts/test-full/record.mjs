// SPDX-License-Identifier: Apache-2.0
// The results of the full tier for one program, in test-results/HASH. Every run appends to a file of its own, so no result is ever
// replaced, and records of several machines merge by copying their files into one directory.
//
//   line := {id, keys, argv?, failure?, seconds, cpuSeconds, at}
//
// A line counts while all its `keys` are current: the unit's, and for a failure in a shared process those of the files before it.
import { randomUUID } from 'node:crypto'
import { appendFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { failuresOf } from '../run-tests/test-process.mjs'
import { ROOT } from '../run-tests/tiers.mjs'

export class TestRecord {
  #file
  #lines

  constructor(programHash, units) {
    const directory = path.join(ROOT, 'test-results', programHash)
    mkdirSync(directory, { recursive: true })
    this.#file = path.join(directory, `${randomUUID()}.jsonl`)
    const current = new Set(units.map(({ key }) => key))
    this.#lines = readdirSync(directory)
      .filter((file) => file.endsWith('.jsonl'))
      // The last line is incomplete if the run was killed while it wrote.
      .flatMap((file) => readFileSync(path.join(directory, file), 'utf8').split('\n').slice(0, -1))
      .map((line) => JSON.parse(line))
      .filter(({ keys }) => keys.every((key) => current.has(key)))
      .sort((a, b) => a.at.localeCompare(b.at))
  }

  add(result) {
    const { unit, suspects = [], seconds, cpuSeconds } = result
    const [keys, failure] = [[unit, ...suspects].map(({ key }) => key), failuresOf(result)[0]?.name]
    this.#lines.push({ id: unit.id, keys, argv: unit.argv, failure, seconds, cpuSeconds, at: new Date().toISOString() })
    appendFileSync(this.#file, `${JSON.stringify(this.#lines.at(-1))}\n`)
  }

  /** One result for each unit that has run. A failure, with any seed, outranks all passes: a test that fails sometimes has found a bug. */
  resultsOf(units) {
    return units.flatMap(({ id, argv }) => {
      const lines = this.#lines.filter((line) => line.id === id)
      return lines.find(({ failure }) => failure !== undefined) ?? lines.findLast((line) => line.argv?.join() === argv?.join()) ?? []
    })
  }
}
