// SPDX-License-Identifier: Apache-2.0
// Client libraries that the full tier installs outside the repository.
import { createRequire } from 'node:module'

/** A reason to skip, or false. */
export function withoutPackage(name: string): string | false {
  try {
    createRequire(import.meta.url).resolve(name)
    return false
  } catch {
    return `${name} is not on NODE_PATH`
  }
}
