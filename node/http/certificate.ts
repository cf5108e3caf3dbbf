// Creates the gateway's X.509 certificates from the site's network key [GATE-1]: that of an
// authority, and that of the port, which names the site's addresses.
//
// Invariant: the authority's certificate depends only on the key and the site's name, so it is never
// stored, never expires, and stays valid when the addresses change. Users keep copies of it, so its
// subject, including the string types, and its key identifier must never change.

import { isIP } from 'node:net'
import type { Extension, JsonNameParams } from '@peculiar/x509'
import { publicKeyInfo } from '../../protocol/api/gateway.ts'
import { privateKeyOf, sha256Hex, type KeyPair } from '../../protocol/base/crypto.ts'

/** Every remote command requests the authority. */
const authorities = new Map<string, Promise<string>>()

/** Returns the certificate that programs trust, as PEM text. */
export function authorityOf(site: string, key: KeyPair): Promise<string> {
  return authorities.getOrInsertComputed(`${site} ${keyIdOf(key)}`, async () => {
    const x509 = await loadX509()
    return signed(site, key, authorityName(site), [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      new x509.SubjectKeyIdentifierExtension(keyIdOf(key)),
    ])
  })
}

/**
 * Returns the port's certificate and its private key as PEM text. Besides `hosts`, it names the
 * site and loopback, for clients behind a tunnel.
 */
export async function certificateOf(
  site: string,
  key: KeyPair,
  hosts: readonly string[] = [],
): Promise<{ readonly cert: string; readonly key: string }> {
  const x509 = await loadX509()
  const names = [...new Set([...hosts, site, 'localhost', '127.0.0.1', '::1'])]
  return {
    cert: await signed(site, key, commonName(site), [
      new x509.SubjectAlternativeNameExtension(
        names.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value })),
      ),
      new x509.AuthorityKeyIdentifierExtension(keyIdOf(key)),
    ]),
    key: privateKeyOf(key).export({ type: 'pkcs8', format: 'pem' }),
  }
}

/** The library takes 30 MiB, and many sites never get a remote command. */
async function loadX509() {
  await import('reflect-metadata')
  return import('@peculiar/x509')
}

async function signed(
  site: string,
  key: KeyPair,
  subject: JsonNameParams,
  extensions: Extension[],
) {
  const { Name, X509CertificateGenerator } = await loadX509()
  const publicKey = new Uint8Array(publicKeyInfo(key.publicKey))
  const digest = sha256Hex(publicKey, ...extensions.map(({ rawData }) => new Uint8Array(rawData)))
  const certificate = await X509CertificateGenerator.create({
    // Clients reject two different certificates with the same issuer and serial number.
    serialNumber: `01${digest.slice(0, 30)}`,
    issuer: new Name(authorityName(site)),
    subject: new Name(subject),
    notBefore: new Date(0),
    // The value that RFC 5280 reserves for "no expiration date".
    notAfter: new Date('9999-12-31T23:59:59Z'),
    extensions,
    publicKey,
    signingKey: privateKeyOf(key).toCryptoKey('Ed25519', false, ['sign']),
  })
  return `${certificate.toString('pem')}\n`
}

/** Differs from the port's name, or its certificate would count as self-signed. */
function authorityName(site: string): JsonNameParams {
  return [{ OU: [{ utf8String: 'gridnode authority' }] }, ...commonName(site)]
}

/** RFC 5280 limits a common name to 64 characters. */
function commonName(site: string): JsonNameParams {
  return [{ CN: [{ utf8String: site.slice(0, 64) }] }]
}

function keyIdOf(key: KeyPair): string {
  return sha256Hex(key.publicKey).slice(0, 40)
}
