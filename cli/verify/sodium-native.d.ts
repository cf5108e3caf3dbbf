// Declares the one libsodium function in use, because the package has no types.

declare module 'sodium-native' {
  const sodium: {
    /** Throws if a buffer has the wrong length. */
    crypto_sign_verify_detached(
      signature: Uint8Array,
      message: Uint8Array,
      publicKey: Uint8Array,
    ): boolean
  }
  export = sodium
}
