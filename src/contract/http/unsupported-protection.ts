// SPDX-License-Identifier: Apache-2.0
// Refuses the members of a request to another broker's API that protect data or access there, and that cannot be applied here.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

/** `protection` is a noun phrase, such as "the ruleSet of subject 'orders'". */
export const unsupportedProtection = (protection: string): PlatformError =>
  new PlatformError(ERROR_CODES.invalid, `${protection} is not supported, and would protect nothing; leave it out`)
