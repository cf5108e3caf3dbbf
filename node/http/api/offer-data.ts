// Response types of the local API for the data that a site can provide for jobs.

export interface OfferDataFields {
  /** Absent at a site that cannot stage remote inputs, such as an older site. */
  readonly data?: {
    /** Origins that the site contacts. `public` is HTTPS on port 443 at public addresses. */
    readonly origins: readonly string[]
    /** `version` is '' if the data set has none. */
    readonly datasets: readonly { readonly name: string; readonly version: string }[]
    readonly cacheBytesMax: number
    /** The tasks that can have an image: none, those without GPUs (`cpu`), or all (`gpu`). */
    readonly images: 'none' | 'cpu' | 'gpu'
  }
}
