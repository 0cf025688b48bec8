package harness;

import java.util.HashMap;
import java.util.Map;
import org.mockito.MockMakers;
import org.mockito.Mockito;
import org.mockito.invocation.InvocationOnMock;
import org.mockito.stubbing.Answer;

/** Builds an instance of one of Kafka's internal classes. A method without an answer fails the test. */
final class View<T> {
    private final Class<T> type;
    private final Map<String, Answer<?>> answers = new HashMap<>();

    View(Class<T> type) {
        this.type = type;
        answers.put("toString", call -> type.getSimpleName());
    }

    /** Answers every method with that name. */
    View<T> with(String method, Answer<?> answer) {
        answers.put(method, answer);
        return this;
    }

    T build() {
        return Mockito.mock(type, Mockito.withSettings().mockMaker(MockMakers.SUBCLASS).stubOnly().defaultAnswer(this::answer));
    }

    private Object answer(InvocationOnMock call) throws Throwable {
        Answer<?> answer = answers.get(call.getMethod().getName());
        if (answer == null) {
            throw Rewriter.unanswered(type.getSimpleName() + "." + call.getMethod().getName());
        }
        return answer.answer(call);
    }
}
