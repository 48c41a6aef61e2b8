// SPDX-License-Identifier: Apache-2.0
// The results of the full tier on one tree, in test-results/HASH. Every run appends to a file of its own, so no result is ever
// replaced, and records of several machines merge by copying their files into one directory.
//
//   line := {area, unit, outcome: passed | failed, detail, seconds, at}
import { randomUUID } from 'node:crypto'
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

export class TestRecord {
  #directory
  #file = `${randomUUID()}.jsonl`

  constructor(root, hash) {
    this.#directory = path.join(root, 'test-results', hash)
  }

  add(result) {
    mkdirSync(this.#directory, { recursive: true })
    appendFileSync(path.join(this.#directory, this.#file), `${JSON.stringify({ ...result, at: new Date().toISOString() })}\n`)
  }

  /** One result per unit. A failure outranks any number of passes: a test that fails sometimes has found a bug. */
  read() {
    const files = existsSync(this.#directory) ? readdirSync(this.#directory).filter((file) => file.endsWith('.jsonl')) : []
    // The last line is incomplete if the run was killed while it wrote.
    const lines = files.flatMap((file) => readFileSync(path.join(this.#directory, file), 'utf8').split('\n').slice(0, -1))
    const results = new Map()
    for (const result of lines.map((line) => JSON.parse(line)))
      if (results.get(result.unit)?.outcome !== 'failed') results.set(result.unit, result)
    return results
  }
}
