// SPDX-License-Identifier: Apache-2.0
// An audit log for tests that do not read it.
import assert from 'node:assert/strict'
import type { AuditRecorder } from '#contract/client/audit'

export const NO_AUDIT: AuditRecorder = { begin: () => assert.fail('only audited routes begin a change'), record: () => {} }
