// Declares the one libsodium function in use, because the package has no types.

declare module 'sodium-native' {
  const sodium: {
    /** Throws if a buffer has the wrong length. */
    crypto_sign_verify_detached(signature: Buffer, message: Buffer, publicKey: Buffer): boolean
  }
  export = sodium
}
