// An OpenID Connect provider on loopback that issues JWT access tokens for client credentials.
//
// Its argument is a JSON list of clients: `{ id, secret, audience, lifetime }`, with the lifetime of a token in seconds.
// It prints its issuer URL once it serves.

import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'

// The package is in the cache that NODE_PATH names, which `import` ignores.
const { default: Provider } = await import(createRequire(import.meta.url).resolve('oidc-provider'))

const clients = JSON.parse(process.argv[2])
const clientOf = ({ clientId }) => clients.find(({ id }) => id === clientId)

const server = createServer().listen(0, '127.0.0.1')
await once(server, 'listening')
const issuer = `http://127.0.0.1:${server.address().port}`

const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
const provider = new Provider(issuer, {
  jwks: { keys: [privateKey.export({ format: 'jwk' })] },
  clients: clients.map(({ id, secret }) => ({
    client_id: id,
    client_secret: secret,
    grant_types: ['client_credentials'],
    redirect_uris: [],
    response_types: []
  })),
  ttl: { ClientCredentials: (_context, _token, client) => clientOf(client).lifetime },
  features: {
    clientCredentials: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: {
      defaultResource: () => 'urn:example:cluster',
      getResourceServerInfo: (_context, _resource, client) => ({
        audience: clientOf(client).audience,
        scope: 'kafka',
        accessTokenFormat: 'jwt'
      })
    }
  }
})
server.on('request', provider.callback())
console.log(issuer)
