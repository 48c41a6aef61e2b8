// SPDX-License-Identifier: Apache-2.0
// Reads the program's assets, such as console pages and thread modules, from the installation or the single binary. Names are relative
// to the package root: 'dist/console/index.html'.
import { readFileSync } from 'node:fs'
import { getRawAsset, isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'
import { isPlatformError } from '#base/error'
import type { FileReader } from '#base/port/file-reader'
import { fileError } from '../file/file-error.ts'

export const isSingleBinary = isSea

/** The result must not be modified. Throws notFound if the build lacks the file. */
export function readProgramFile(name: string): Buffer {
  try {
    return isSingleBinary() ? Buffer.from(getRawAsset(name) as ArrayBuffer) : readFileSync(locate(name))
  } catch (cause) {
    throw fileError('read', name, cause as NodeJS.ErrnoException)
  }
}

/** The git commit that the program was built from (scripts/set-up/commit.mjs). Undefined if it is unknown. */
export const readProgramCommit = (): string | undefined => readOptionalProgramFile('dist/program/COMMIT')?.toString() || undefined

export function readOptionalProgramFile(name: string): Buffer | undefined {
  try {
    return readProgramFile(name)
  } catch (error) {
    if (isPlatformError(error)) return undefined
    throw error
  }
}

export const programFiles: FileReader = {
  read: async (name) => readProgramFile(name),
  stamp: async () => undefined,
}

/** The argument for `new Worker`: a URL, or source text in the single binary. */
export const programModule = (name: string): URL | string => (isSingleBinary() ? readProgramFile(name).toString() : locate(name))

/** The npm prefix for packages that the operator adds. It is separate, so that npm leaves the program's own packages alone. */
export const addonDirectory = (): string => (isSingleBinary() ? `${installedExecutable()}-addons` : programPath('addons'))

/** Linux marks the path of an executable that was replaced before the process started. */
const installedExecutable = (): string => process.execPath.replace(/ \(deleted\)$/, '')

/** The path of a file in an installation. The single binary has no such files. */
export const programPath = (name: string): string => fileURLToPath(locate(name))

/** This file runs from dist/src/runtime/program. */
const locate = (name: string): URL => new URL(`../../../../${name}`, import.meta.url)
