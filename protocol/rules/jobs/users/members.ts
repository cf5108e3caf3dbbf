// Parses the members of a project: `ada`, `ada@site`, a Unix group as `%name`, or a group of the
// sign-on provider as `claim:name` [ALLOW-15].

export const claimPrefix = 'claim:'

const userMember = /^[A-Za-z0-9._-]{1,64}(@[a-z0-9.-]{1,253})?$/
/** Group names from a directory service may contain spaces, `@` and `\`. A claim may be a URN. */
const groupMember = /^(%(?! )[^\p{Cc}:]{1,320}|claim:(?! )\P{Cc}{1,320})(?<! )$/u

/** Returns why the text is not a member, or undefined if it is one. */
export function whyNoMember(text: string): string | undefined {
  if (userMember.test(text) || groupMember.test(text)) return undefined
  return `expected a user, %group or claim:group, got ${JSON.stringify(text)}`
}

/** Returns a member's home, or '' for this site. In a group name, `@` introduces a domain. */
export function homeOf(member: string): string {
  return member.startsWith('%') || isClaim(member) ? '' : (member.split('@')[1] ?? '')
}

export function isClaim(member: string): boolean {
  return member.startsWith(claimPrefix)
}
