// SPDX-License-Identifier: Apache-2.0
// Ensures that only one node redeems each join token.

export interface ClaimedToken {
  readonly id: string
  /** Expiry time. */
  readonly endsMs: number
  /** The redeeming node, which may retry after a lost response. */
  readonly by: string
}

export interface JoinClaims {
  /**
   * Resolves once the claim is committed. Rejects with refusedByPeer if the token has expired or another node used it, otherwise like
   * a KvClient write.
   */
  claim(token: ClaimedToken): Promise<void>
}
