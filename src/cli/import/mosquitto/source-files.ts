// SPDX-License-Identifier: Apache-2.0
// Finds and reads the files of a Mosquitto installation.
import { messageOf } from '#base/error'
import type { ImportFiles } from '../import-shell.ts'
import { type Report, readText } from '../report.ts'

export interface Line {
  /** 'FILE:LINE'. */
  readonly at: string
  readonly text: string
}

/** A line of mosquitto.conf or an ACL file: its first word, and the rest. */
export interface Directive {
  readonly at: string
  readonly name: string
  readonly value: string
}

export function directiveOf({ at, text }: Line): Directive {
  const [name = ''] = text.split(/[ \t]/, 1)
  return { at, name, value: trimBlanks(text.slice(name.length)) }
}

/** Unlike `trim`, keeps non-ASCII spaces, which Mosquitto takes as part of a name or topic. */
export const trimBlanks = (text: string): string => text.replace(/^[ \t\r]+|(?<![ \t\r])[ \t\r]+$/g, '')

/** Splits a value into words, up to a trailing comment. */
export const wordsOf = (value: string): readonly string[] =>
  value
    .replace(/[ \t]#.*/s, '')
    .trim()
    .split(/[ \t]+/)

export class SourceFiles {
  readonly report: Report
  readonly mainFile: string
  readonly #files: ImportFiles
  readonly #root: string

  /** `root` is put before absolute paths; '' for none. */
  constructor(files: ImportFiles, report: Report, mainFile: string, root: string) {
    this.#files = files
    this.report = report
    this.mainFile = mainFile
    this.#root = root
  }

  /** Mosquitto resolves a relative path against its working directory. That is unknown, so the main file's directory is tried too. */
  pathOf({ value }: Directive): string {
    if (value.startsWith('/')) return this.#files.resolve(this.#root + value)
    return this.#files.exists(value) ? this.#files.resolve(value) : this.#files.resolve(this.mainFile, '..', value)
  }

  /** Like `pathOf`, but reports an error if nothing is there. */
  locate(directive: Directive): string | undefined {
    const path = this.pathOf(directive)
    if (this.#files.exists(path)) return path
    return this.report.error(
      directive.at,
      `${directive.name}: cannot find ${path}; for files copied from a container or another machine, use --root`,
    )
  }

  text(directive: Directive | undefined): string | undefined {
    const path = directive && this.locate(directive)
    return path && readText(this.#files, path, this.report)
  }

  /** The lines other than comments and blank ones. */
  lines(path: string): readonly Line[] {
    return (readText(this.#files, path, this.report) ?? '')
      .split('\n')
      .map((text, index) => ({ at: `${path}:${index + 1}`, text: trimBlanks(text) }))
      .filter(({ text }) => text !== '' && !text.startsWith('#'))
  }

  /** The files of an `include_dir`, in Mosquitto's order. */
  included(directive: Directive): readonly string[] {
    const directory = this.locate(directive)
    if (directory === undefined) return []
    try {
      const names = this.#files.list(directory).filter((name) => /.\.conf$/s.test(name))
      return names.sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1)).map((name) => this.#files.resolve(directory, name))
    } catch (error) {
      this.report.error(directive.at, `include_dir: ${messageOf(error)}`)
      return []
    }
  }
}

/** Each character is compared without case first, then with it: A.conf, a.conf, B.conf. */
const sortKey = (name: string): string => name.replace(/./gs, (character) => character.toUpperCase() + character)
