// [SUPPLY-10] Removes the credentials from git's settings, which a job needs only for the network.
//
// Invariant: the result has the length of the original, so that validation finds the file unchanged.

import { secretIn } from '../../../node/packing/secret-text.ts'

/** Each section starts with its header. A line that ends with a backslash continues. */
const sections = /(?=^[ \t]*\[)/m
const lines = /^(?:.*\\\r?\n)*.*/gm

export function isGitSettings(home: string, path: string): boolean {
  return path === `${home}/.gitconfig` || path === `${home}/.config/git/config`
}

/** Replaces with spaces each setting that has a secret, and each section that still has one then. */
export function withoutCredentials(content: Buffer): Buffer {
  const cleaned = (text: string): string =>
    secretIn(text, 'login') ? text.replaceAll(/[^\n]/g, ' ') : text
  const parts = content.toString('latin1').split(sections)
  const text = parts.map((section) =>
    cleaned(section.replaceAll(lines, (line, at) => (at === 0 ? line : cleaned(line)))),
  )
  return Buffer.from(text.join(''), 'latin1')
}
