// SPDX-License-Identifier: Apache-2.0
// Credentials that a node writes into its data directory and `robustmq ctl --config` reads.

/** The generated password of the operator admin, on the one node that generated it. */
export const ADMIN_PASSWORD_FILE = 'admin-password'
/** The bearer token that the running process accepts, on every node. */
export const ADMIN_TOKEN_FILE = 'admin-token'
