// SPDX-License-Identifier: Apache-2.0
// Lazy loading of packages that may be absent: native addons, and client libraries where the program runs outside its bundle.
import { PlatformError } from './error.ts'
import { ERROR_CODES } from './error-code.ts'

/** Rejects with platformUnsupported and installation advice if the package is missing. */
export async function loadOptional<T>(name: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load()
  } catch (cause) {
    // The bundled program loads packages with `require`, whose code has no prefix.
    if (!/^(ERR_)?MODULE_NOT_FOUND$/.test((cause as NodeJS.ErrnoException).code ?? '')) throw cause
    const message = `the npm package ${name} is missing; install it where robustmq is installed: npm install ${name}`
    throw new PlatformError(ERROR_CODES.platformUnsupported, message, { cause })
  }
}
