// SPDX-License-Identifier: Apache-2.0
// The files that a unit's result depends on: the program, and whatever the unit's code names, directly or through other code.
// Any word that resolves to a file or directory counts, which covers imports, pages, fixtures and scripts, and errs towards too many.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { posix as path } from 'node:path'
import { ROOT } from '../run-tests/tiers.mjs'

const PROGRAM = /^((src|roles)\/(?!.*\.md$)|scripts\/(set-up|package\/)|package(-lock)?\.json|tsconfig\.json|config\.toml)/
/** The runner's code that shares a process with the tests. */
const HARNESS = /^scripts\/run-tests\/(reporter|shared-process|command-process)/
const CODE = /\.(ts|mjs)$/
/** Code that names the root directory may read anything but other tests. These read only the program, and what their callers name. */
const READS_NAMED_FILES = /^test\/(sim\/|cluster\/(released\/program|manual-node|quic\/quic-node))/

const hashOf = (data) => createHash('sha256').update(data).digest('hex').slice(0, 16)
const modifiedAt = (file) => statSync(ROOT + file, { throwIfNoEntry: false })?.mtimeMs

export class Inputs {
  /** The digest and the modification time of each file that git does not ignore. */
  #files = new Map()
  /** The files at or below each path. */
  #below = new Map()
  #named = new Map()
  #program
  #harness

  constructor() {
    const listed = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], { cwd: ROOT, encoding: 'utf8' })
    const files = listed.split('\0').filter((file) => statSync(ROOT + file, { throwIfNoEntry: false })?.isFile())
    for (const file of files.sort()) {
      this.#files.set(file, { modifiedMs: modifiedAt(file), digest: hashOf(readFileSync(ROOT + file)) })
      for (let place = file; place !== '.' && !PROGRAM.test(file); place = path.dirname(place))
        this.#below.set(place, [...(this.#below.get(place) ?? []), file])
    }
    // Tests use these two as topic names and as the name of a fixture.
    for (const place of ['test', 'test/costs.json']) this.#below.delete(place)
    const outsideTests = files.filter((file) => !PROGRAM.test(file) && (!file.startsWith('test/') || file.endsWith('.md')))
    this.#below.set('.', outsideTests)
    this.#program = files.filter((file) => PROGRAM.test(file))
    this.#harness = files.filter((file) => HARNESS.test(file))
    this.programHash = this.#hash(this.#program)
  }

  /** Leaves out the arguments of a command, so that a failure with one seed stays in the record for all. */
  keyOf(unit) {
    const { id, env, definition, version = process.versions.node.split('.')[0] } = unit
    return hashOf(JSON.stringify([this.programHash, id, env, definition, version, this.#hash(this.#filesOf(unit))]))
  }

  /** Returns an input that was modified after it was hashed, if there is one. */
  findChanged(unit) {
    return [...this.#program, ...this.#filesOf(unit)].find((file) => modifiedAt(file) !== this.#files.get(file).modifiedMs)
  }

  #hash(files) {
    return hashOf(files.map((file) => `${file} ${this.#files.get(file).digest}`).join('\n'))
  }

  /** A command names the `directory` of its code, and may declare files there as `unread`. */
  #filesOf({ source, directory, unread }) {
    const isRead = (file) => !unread?.test(file)
    const files = new Set(this.#below.get(source ?? directory).filter(isRead))
    for (const file of files) for (const named of file.startsWith('test/') ? this.#namedBy(file).filter(isRead) : []) files.add(named)
    // A script may read anything but tests.
    const scripts = [...files].some((file) => file.startsWith('scripts/')) ? this.#below.get('.') : []
    return [...new Set([...files, ...scripts, ...this.#harness])].sort()
  }

  #namedBy(file) {
    const directory = path.dirname(file)
    // A program in another language may load its neighbours.
    if (!CODE.test(file)) return file.endsWith('.md') ? [] : this.#at(directory)
    if (!this.#named.has(file)) {
      const code = readFileSync(ROOT + file, 'utf8').replace(/^\s*(\/\/|\/?\*).*/gm, '')
      const words = [...new Set(code.match(/[\w./-]+/g))].filter((word) => /\w\.\w|[\w.]\//.test(word))
      // A path starts at the root, at the source, or at the compiled file.
      const places = words.flatMap((word) => [word, `${directory}/${word}`, `dist/${directory}/${word}`]).map(path.normalize)
      const sources = places.map((place) => place.replace(/^dist\/|\/$/g, '').replace(/\.js$/, '.ts'))
      const named = sources.flatMap((place) => (place === '.' && READS_NAMED_FILES.test(file) ? [] : this.#at(place)))
      this.#named.set(file, [...new Set(named)])
    }
    return this.#named.get(file)
  }

  /** A directory of test/ stands for its fixtures. Test code counts only where it is named. */
  #at(place) {
    return (this.#below.get(place) ?? []).filter((file) => file === place || !/^test\/.*\.ts$/.test(file))
  }
}
