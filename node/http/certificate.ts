// Creates the gateway's X.509 certificates from the site's network key [GATE-1]: that of an
// authority, and that of the port, which names the site's addresses.
//
// Invariant: the authority's certificate depends only on the key and the site's name, so it is never
// stored, never expires, and stays valid when the addresses change.

import { isIPv4, isIPv6 } from 'node:net'
import { publicKeyInfo } from '../../protocol/api/gateway.ts'
import { sha256, sign, type KeyPair } from '../../protocol/base/crypto.ts'

const tags = {
  boolean: 1,
  integer: 2,
  bits: 3,
  octets: 4,
  oid: 6,
  utf8: 12,
  utcTime: 23,
  time: 24,
  sequence: 48,
  set: 49,
  keyId: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  extensions: 0xa3,
}
/** The last components of the object identifiers 2.5.4.N. */
const attributes = { commonName: 3, unit: 11 }
/** The last components of the object identifiers 2.5.29.N. */
const extensions = { keyId: 14, keyUsage: 15, altNames: 17, constraints: 19, issuerKeyId: 35 }
const ed25519 = Buffer.from('300506032b6570', 'hex')
const version3 = Buffer.from('a003020102', 'hex')
const privateKeyPrefix = Buffer.from('302e020100300506032b657004220420', 'hex')
const isTrue = der(tags.boolean, Buffer.of(255))

/** Returns the certificate that programs trust, as PEM text. */
export function authorityOf(site: string, key: KeyPair): string {
  const noIntermediates = der(tags.integer, Buffer.of(0))
  const signsCertificates = der(tags.bits, Buffer.of(2, 4))
  return signed(site, key, authorityName(site), [
    extension(extensions.constraints, der(tags.sequence, isTrue, noIntermediates), isTrue),
    extension(extensions.keyUsage, signsCertificates, isTrue),
    extension(extensions.keyId, der(tags.octets, keyIdOf(key))),
  ])
}

/**
 * Returns the port's certificate and its private key as PEM text. Besides `hosts`, it names the
 * site and loopback, for clients behind a tunnel.
 */
export function certificateOf(
  site: string,
  key: KeyPair,
  hosts: readonly string[] = [],
): { readonly cert: string; readonly key: string } {
  const names = [...new Set([...hosts, site, 'localhost', '127.0.0.1', '::1'])].map(altName)
  return {
    cert: signed(site, key, der(tags.sequence, commonName(site)), [
      extension(extensions.altNames, der(tags.sequence, ...names)),
      extension(extensions.issuerKeyId, der(tags.sequence, der(tags.keyId, keyIdOf(key)))),
    ]),
    key: pem('PRIVATE KEY', Buffer.concat([privateKeyPrefix, key.secretKey])),
  }
}

function signed(site: string, key: KeyPair, subject: Buffer, added: readonly Buffer[]): string {
  const validity = der(
    tags.sequence,
    der(tags.utcTime, Buffer.from('700101000000Z')),
    // The value that RFC 5280 reserves for "no expiration date".
    der(tags.time, Buffer.from('99991231235959Z')),
  )
  const last = [publicKeyInfo(key.publicKey), der(tags.extensions, der(tags.sequence, ...added))]
  // Clients reject two different certificates with the same issuer and serial number.
  const serial = der(tags.integer, Buffer.of(1), sha256(Buffer.concat(last)).subarray(0, 15))
  const first = [version3, serial, ed25519, authorityName(site), validity, subject]
  const body = der(tags.sequence, ...first, ...last)
  const signature = der(tags.bits, Buffer.of(0), sign(key, body))
  return pem('CERTIFICATE', der(tags.sequence, body, ed25519, signature))
}

/** Differs from the port's name, or its certificate would count as self-signed. */
function authorityName(site: string): Buffer {
  return der(tags.sequence, attribute(attributes.unit, 'gridnode authority'), commonName(site))
}

/** RFC 5280 limits a common name to 64 characters. */
function commonName(site: string): Buffer {
  return attribute(attributes.commonName, site.slice(0, 64))
}

function attribute(id: number, value: string): Buffer {
  const oid = der(tags.oid, Buffer.of(0x55, 4, id))
  return der(tags.set, der(tags.sequence, oid, der(tags.utf8, Buffer.from(value))))
}

function extension(id: number, value: Buffer, isCritical: Uint8Array = Buffer.of()): Buffer {
  const oid = der(tags.oid, Buffer.of(0x55, 29, id))
  return der(tags.sequence, oid, isCritical, der(tags.octets, value))
}

function keyIdOf(key: KeyPair): Uint8Array {
  return sha256(key.publicKey).subarray(0, 20)
}

function altName(host: string): Buffer {
  if (isIPv4(host)) return der(tags.ipAddress, Buffer.from(host.split('.').map(Number)))
  if (!isIPv6(host)) return der(tags.dnsName, Buffer.from(host))
  // The URL parser converts a final dotted quad to hexadecimal groups.
  const [head = '', tail = ''] = new URL(`https://[${host}]`).hostname.slice(1, -1).split('::')
  const hex = (groups: string): string =>
    groups.replaceAll(/(\w+):?/g, (_, group: string) => group.padStart(4, '0'))
  return der(
    tags.ipAddress,
    Buffer.from(hex(head) + hex(tail).padStart(32 - hex(head).length, '0'), 'hex'),
  )
}

/** Encodes a DER value of less than 64 KiB. */
function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  const size = content.length
  const length = size < 128 ? [size] : size < 256 ? [0x81, size] : [0x82, size >> 8, size & 255]
  return Buffer.concat([Buffer.of(tag, ...length), content])
}

function pem(label: string, bytes: Buffer): string {
  const lines = bytes.toString('base64').match(/.{1,64}/g)!
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ''].join('\n')
}
