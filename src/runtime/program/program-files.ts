// SPDX-License-Identifier: Apache-2.0
// What the program has beside its code: package.json, the pages of the console, the code of its threads. They are files of the installation, or inside
// the one file that `npm run package` makes. Their names are those in the installation: 'dist/console/index.html'.
import { readFileSync } from 'node:fs'
import { getRawAsset, isSea } from 'node:sea'
import type { FileReader } from '#base/port/file-reader'
import { fileError } from '../file/file-error.ts'

/** Whether the program and Node.js are one executable file. */
export const isOneFile = isSea

/** The bytes are not to be changed. Throws notFound when the build has not made the file. */
export function readProgramFile(name: string): Buffer {
  try {
    return isOneFile() ? Buffer.from(getRawAsset(name) as ArrayBuffer) : readFileSync(locate(name))
  } catch (cause) {
    throw fileError('read', name, cause as NodeJS.ErrnoException)
  }
}

/** Reads them for those who take a `FileReader`. */
export const programFiles: FileReader = {
  read: async (name) => readProgramFile(name),
  stamp: async () => undefined,
}

/** What `Worker` takes for a module of the program: where it is, or its text. */
export const programModule = (name: string): URL | string => (isOneFile() ? readProgramFile(name).toString() : locate(name))

/** This file runs from dist/src/runtime/program. */
const locate = (name: string): URL => new URL(`../../../../${name}`, import.meta.url)
