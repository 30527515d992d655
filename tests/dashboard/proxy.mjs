// A reverse proxy that serves an agent of the test below a path prefix, as an operator's nginx would. It passes `Host` on.

import { createServer, request as forward } from 'node:http';
import { createServer as createTlsServer } from 'node:https';

const PREFIX = '/db/shop';

/** Listens on a free port of the loopback; with `tls` (`cert` and `key`) it speaks HTTPS. */
export async function proxy(agentUrl, tls = null) {
  const { hostname, port } = new URL(agentUrl);
  const pass = (request, response) => {
    if (!request.url.startsWith(`${PREFIX}/`)) return response.writeHead(404).end();
    const headers = { ...request.headers, 'x-forwarded-for': request.socket.remoteAddress };
    const path = request.url.slice(PREFIX.length);
    const upstream = forward({ hostname, port, path, method: request.method, headers }, (answer) => {
      response.writeHead(answer.statusCode, answer.headers).flushHeaders();
      answer.pipe(response);
    });
    upstream.on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
    return request.pipe(upstream);
  };
  const server = tls ? createTlsServer(tls, pass) : createServer(pass);
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `${tls ? 'https' : 'http'}://127.0.0.1:${server.address().port}${PREFIX}/`,
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
