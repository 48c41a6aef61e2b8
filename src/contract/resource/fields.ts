// SPDX-License-Identifier: Apache-2.0
// Field schemas that several resources share.
import * as z from 'zod'

export const LABEL = z.string().regex(/^[\w.-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_" or "-"')

export const SOURCE = z.enum(['cluster', 'file']).describe('"file": defined in the configuration file, and only changed there.')
