// SPDX-License-Identifier: Apache-2.0
// Until an upgrade is finalized, nodes write only what the previous release reads, so that the upgrade can be rolled back (D-2601).
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

/** The release that an upgrade can be rolled back to. */
export const PREVIOUS_RELEASE = '0.2.0'

/** The state of an upgrade, in words. */
export interface UpgradeSummary {
  /** Whether a rollback is possible, and until when. */
  readonly message: string
  /** What a rollback would delete or break. */
  readonly rollbackRisks: readonly string[]
}

/** Says that `feature` waits for `supportsFormat10`, and what ends the wait. */
export const needsFinalizing = (feature: string): string =>
  `${feature} is available once the upgrade is finalized: upgrade every node, then run robustmq ctl cluster finalize, after which a rollback is impossible`

export const notFinalized = (feature: string): PlatformError => new PlatformError(ERROR_CODES.conflict, needsFinalizing(feature))
