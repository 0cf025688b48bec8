package harness;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;

/** A blocking connection to one broker. An admin client would choose the broker itself. */
final class Connection implements Closeable {
    /** The password of every user that the harness defines. */
    static final String PASSWORD = "harness-password";

    final Socket socket;

    /** Connects, and logs in with PLAIN unless {@code user} is null. */
    Connection(int port, String user) throws IOException {
        socket = new Socket(InetAddress.getLoopbackAddress(), port);
        socket.setTcpNoDelay(true);
        if (user != null) {
            byte[] token = ("\0" + user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
            requireSuccess(send(new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1)));
            requireSuccess(send(new SaslAuthenticateRequest(new SaslAuthenticateRequestData().setAuthBytes(token), (short) 1)));
        }
    }

    static <R extends AbstractResponse> R requireSuccess(R response) throws IOException {
        if (response.errorCounts().keySet().stream().anyMatch(error -> error != Errors.NONE)) {
            throw new IOException("a request of the harness failed: " + response);
        }
        return response;
    }

    AbstractResponse send(AbstractRequest request) throws IOException {
        RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "harness", 0);
        ByteBuffer body = request.serializeWithHeader(header);
        int size = body.remaining();
        socket.getOutputStream().write(ByteBuffer.allocate(4 + size).putInt(size).put(body).array());
        DataInputStream input = new DataInputStream(socket.getInputStream());
        byte[] response = new byte[input.readInt()];
        input.readFully(response);
        return AbstractResponse.parseResponse(ByteBuffer.wrap(response), header);
    }

    @Override
    public void close() throws IOException {
        socket.close();
    }
}
