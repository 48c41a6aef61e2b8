// SPDX-License-Identifier: Apache-2.0
// The chunks of an installed program, in one file that a process keeps open. Installing another release replaces the files, and a running
// node must still load its own code, also in the threads and child processes that it starts later (D-4194).
//
//   pack := length of the index u32 | index | file *         the index is JSON: {name: [offset after the index, length]}
import { fstatSync, openSync, readSync } from 'node:fs'
import { programPath, readOptionalProgramFile, readProgramFile } from './program-files.ts'

export const CHUNK_DIRECTORY = 'dist/program'
/** Holds the name of the pack, which is a hash of its content, so that copying a release over another overwrites no open pack. */
export const PACK_POINTER = `${CHUNK_DIRECTORY}/PACK`
export const LOADER_NAME = 'loader.cjs'

const LENGTH_BYTES = 4

type Index = Readonly<Record<string, readonly [offset: number, length: number]>>

/** An open pack, as another thread or process inherits it. */
export interface PackHandle {
  readonly name: string
  readonly fd: number
}

export class ProgramPack {
  readonly handle: PackHandle
  readonly #index: Index
  readonly #filesAt: number

  static open(): ProgramPack {
    const name = readProgramFile(PACK_POINTER).toString()
    return new ProgramPack({ name, fd: openSync(programPath(`${CHUNK_DIRECTORY}/${name}`), 'r') })
  }

  static encode(files: ReadonlyMap<string, Buffer>): Buffer {
    let end = 0
    const places = Array.from(files, ([name, { length }]) => {
      end += length
      return [name, [end - length, length]]
    })
    const index = Buffer.from(JSON.stringify(Object.fromEntries(places)))
    const header = Buffer.alloc(LENGTH_BYTES)
    header.writeUInt32BE(index.length)
    return Buffer.concat([header, index, ...files.values()])
  }

  constructor(handle: PackHandle) {
    this.handle = handle
    const length = this.#readAt(0, LENGTH_BYTES).readUInt32BE()
    this.#index = JSON.parse(this.#readAt(LENGTH_BYTES, length).toString())
    this.#filesAt = LENGTH_BYTES + length
  }

  get names(): readonly string[] {
    return Object.keys(this.#index)
  }

  /** The user who could change the program. */
  get owner(): number {
    return fstatSync(this.handle.fd).uid
  }

  /** Whether the installation's files are no longer those of this program. */
  get isReplaced(): boolean {
    return readOptionalProgramFile(PACK_POINTER)?.toString() !== this.handle.name
  }

  read(name: string): Buffer {
    return this.#readAt(...this.#placeOf(name))
  }

  /** A script that runs a chunk without the installed files, in a thread or process that has the pack open as `fd`. */
  starter(chunk: string, fd = this.handle.fd): string {
    const [offset, length] = this.#placeOf(LOADER_NAME)
    return [
      `const filename = ${JSON.stringify(programPath(`${CHUNK_DIRECTORY}/${LOADER_NAME}`))}, source = Buffer.alloc(${length}), loader = {}`,
      `const load = require('node:module').createRequire(filename)`,
      `require('node:fs').readSync(${fd}, source, 0, ${length}, ${offset})`,
      `require('node:vm').compileFunction(String(source), ['module', 'require', '__filename'], { filename })(loader, load, filename)`,
      `new loader.exports.ChunkLoader(load, ${JSON.stringify({ ...this.handle, fd })}).load(${JSON.stringify(chunk)})`,
    ].join('; ')
  }

  #placeOf(name: string): readonly [offset: number, length: number] {
    const place = this.#index[name]
    if (place === undefined) throw new Error(`the program has no chunk ${name}`)
    return [this.#filesAt + place[0], place[1]]
  }

  #readAt(offset: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length)
    if (readSync(this.handle.fd, bytes, 0, length, offset) < length)
      throw new Error(`${this.handle.name} is truncated; install RobustMQ again`)
    return bytes
  }
}
