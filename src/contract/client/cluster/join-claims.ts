// SPDX-License-Identifier: Apache-2.0
// Who has used which join token.

export interface ClaimedToken {
  readonly id: string
  /** It is worth nothing afterwards. */
  readonly endsMs: number
  /** The node that asks. It may ask again, since an answer can be lost. */
  readonly by: string
}

export interface JoinClaims {
  /** Resolves when it is committed that the token is this node's. Rejects with refusedByPeer when it is another's, or worth nothing any more, and as writes of KvClient do. */
  claim(token: ClaimedToken): Promise<void>
}
