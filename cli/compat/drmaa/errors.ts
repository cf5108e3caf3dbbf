// Defines the DRMAA 1.0 error numbers that a session returns.

export const drmaaErrors = {
  success: 0,
  internal: 1,
  unreachable: 2,
  argument: 4,
  badFormat: 13,
  badValue: 14,
  tryLater: 16,
  denied: 17,
  invalidJob: 18,
  resume: 19,
  suspend: 20,
  hold: 21,
  release: 22,
  timeout: 23,
} as const

export class DrmaaError extends Error {
  override name = 'DrmaaError'
  readonly number: number

  constructor(number: number, message: string) {
    super(message)
    this.number = number
  }
}
