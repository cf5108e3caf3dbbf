// Maps a client's address to the source that limits are counted for.

import ipaddr from 'ipaddr.js'

/** One IPv6 client usually controls a whole /64. */
export function sourceOf(address: string): string {
  // The address may also be the name of a relay.
  if (!ipaddr.IPv6.isValid(address)) return address
  const ip = ipaddr.process(address)
  return 'parts' in ip ? ip.toNormalizedString().split(':', 4).join(':') : ip.toString()
}
