// SPDX-License-Identifier: Apache-2.0

/** A mistake in a script. Both sides would report it alike, so it fails the script instead of being compared. */
final class DriverError extends Error {
  DriverError(String message) {
    super(message);
  }
}
